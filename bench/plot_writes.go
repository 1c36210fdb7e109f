package main

import (
	"cmp"
	"fmt"
	"image/color"
	"slices"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
)

// writesPicture has a strip of acknowledged writes for each method. All strips have the same scales.
func (r *report) writesPicture(scenario, file string) picture {
	p := picture{
		file: file, title: "Acknowledged writes per 0.1 s while one member becomes two",
		note:   scenario + ". Dashed lines: the join is called, and the new member serves.",
		xLabel: "seconds since the call",
	}
	var traces []trace
	steps, most := 1, 1
	for _, w := range []method{ours, kubeadm, old} {
		if t, found := r.medianTrace(scenario, w); found {
			traces = append(traces, t)
			steps, most = max(steps, len(t.Acknowledged)), max(most, slices.Max(t.Acknowledged))
		}
	}
	for _, t := range traces {
		strip := newStrip(t.Method+": longest write stall "+seconds(t.StallMs)+" (median of all joins)", secondOf(0), secondOf(steps))
		strip.Add(t)
		strip.Y.Min, strip.Y.Max, strip.Y.Padding = 0, 1.05*float64(most), 0
		strip.Y.Tick.Marker = plot.ConstantTicks{{Value: 0, Label: "0"}, {Value: float64(most), Label: fmt.Sprint(most)}}
		strip.Y.Tick.Length = 4
		p.strips = append(p.strips, strip)
	}
	return p
}

// seconds formats a duration as the README's table does.
func seconds(milliseconds float64) string {
	if milliseconds < 1000 {
		return fmt.Sprintf("%.2f s", milliseconds/1000)
	}
	return fmt.Sprintf("%.1f s", milliseconds/1000)
}

// medianTrace returns the join with the median stall, or the worse of the two middle joins. Its StallMs is
// the median of all joins, as in the tables.
func (r *report) medianTrace(scenario string, w method) (_ trace, found bool) {
	traces := r.traces(scenario, w)
	if len(traces) == 0 {
		return trace{}, false
	}
	var stalls sample
	for _, t := range traces {
		stalls = append(stalls, t.StallMs)
	}
	slices.SortStableFunc(traces, func(a, b trace) int { return cmp.Compare(a.StallMs, b.StallMs) })
	middle := traces[len(traces)/2]
	middle.StallMs = stalls.median()
	return middle, true
}

// secondOf returns the beginning of a trace's step, in seconds since the call.
func secondOf(step int) float64 { return float64(step)*traceStep.Seconds() - before.Seconds() }

// Plot implements [plot.Plotter]. It shades the time after the last step, which would otherwise
// look like an outage.
func (t trace) Plot(c draw.Canvas, p *plot.Plot) {
	x, y := p.Transforms(&c)
	end := x(secondOf(len(t.Acknowledged)))
	c.FillPolygon(lightGray, []vg.Point{{X: end, Y: c.Min.Y}, {X: end, Y: c.Max.Y}, c.Max, {X: c.Max.X, Y: c.Min.Y}})
	if label, style := "not measured", lettering(11, draw.XCenter); style.Width(label) < c.Max.X-end {
		c.FillText(style, vg.Point{X: (end + c.Max.X) / 2, Y: c.Center().Y - 5}, label)
	}
	outline := []vg.Point{c.Min}
	for step, n := range t.Acknowledged {
		outline = append(outline, vg.Point{X: x(secondOf(step)), Y: y(float64(n))}, vg.Point{X: x(secondOf(step + 1)), Y: y(float64(n))})
	}
	c.FillPolygon(colors[t.Method], append(outline, vg.Point{X: end, Y: c.Min.Y}))
	for _, at := range []vg.Length{x(0), x(t.ServesMs / 1000)} {
		c.StrokeLine2(draw.LineStyle{Color: color.Black, Width: 1, Dashes: []vg.Length{3, 2}}, at, c.Min.Y, at, c.Max.Y)
	}
}
