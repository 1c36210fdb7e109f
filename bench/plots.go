package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/plotutil"
	"gonum.org/v1/plot/vg"
)

// line holds the plotted points of one method.
type line struct {
	method string
	points plotter.XYs
}

// draw writes the plots for the scenarios that have run.
func (r *report) draw(folder string) error {
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	return errors.Join(
		savePlot(filepath.Join(folder, "join-time.png"), r.bySize(),
			"From the call until the new member serves", "MiB in the database", "seconds", func(p *plot.Plot) { p.Legend.Left = true }),
		savePlot(filepath.Join(folder, "write-latency.png"), r.aroundJoin(),
			"Writes around a join, 1.6 million keys", "seconds since the join was called", "slowest write of each 0.1 s, ms", func(p *plot.Plot) {
				p.Y.Scale, p.Y.Tick.Marker = plot.LogScale{}, plot.LogTicks{Prec: -1}
			}))
}

// bySize returns the median time to serving for each database size.
func (r *report) bySize() []line {
	var lines []line
	for _, w := range []method{ours, kubeadm, safe} {
		l := line{method: w.name}
		for _, f := range r.Figures {
			mib, sized := f.size()
			if s := f.Samples[w.name]; sized && f.What == serveTime && len(s) > 0 {
				l.points = append(l.points, plotter.XY{X: mib, Y: s.median() / 1000})
			}
		}
		lines = append(lines, l)
	}
	return lines
}

// size returns the database size of a scenario that belongs in the plot by size.
func (f *figure) size() (mib float64, sized bool) {
	if f.Scenario == emptyCluster {
		return 0, true
	}
	_, err := fmt.Sscanf(f.Scenario, "%f MiB", &mib)
	return mib, err == nil && f.Scenario == ofSize(int(mib))
}

// aroundJoin returns the write latencies in the first round of each method.
func (r *report) aroundJoin() []line {
	var lines []line
	for _, w := range []method{none, ours, kubeadm, safe, old} {
		for _, t := range r.Traces {
			if t.Way != w.name || t.Scenario != smallKeys {
				continue
			}
			l := line{method: w.name}
			for _, at := range t.Writes {
				l.points = append(l.points, plotter.XY{X: at.Second, Y: max(at.Ms, 0.1)})
			}
			lines = append(lines, l)
			break
		}
	}
	return lines
}

func savePlot(file string, lines []line, title, x, y string, change func(*plot.Plot)) error {
	p := plot.New()
	p.Title.Text, p.X.Label.Text, p.Y.Label.Text = title, x, y
	p.Legend.Top = true
	p.Add(plotter.NewGrid())
	change(p)
	empty := true
	for i, l := range lines {
		if len(l.points) == 0 {
			continue
		}
		drawing, err := plotter.NewLine(l.points)
		if err != nil {
			return err
		}
		drawing.Color, drawing.Width = plotutil.Color(i), vg.Points(1.5)
		p.Add(drawing)
		p.Legend.Add(l.method, drawing)
		empty = false
	}
	if empty {
		return nil // the scenario was skipped
	}
	return p.Save(20*vg.Centimeter, 11*vg.Centimeter, file)
}
