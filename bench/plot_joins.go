package main

import (
	"slices"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
)

// joinTimePicture has a strip for each size, a row for each method and a dot for each join.
func (r *report) joinTimePicture() picture {
	p := picture{
		file: "join-time.png", title: "Time until the new member serves, one dot per join",
		note:   "● without the publish wait          ○ etcd repeated the member's publish request",
		xLabel: "seconds since the call",
	}
	methods := []method{safe, kubeadm, ours} // from the bottom
	var longest float64
	for _, scenario := range r.bySize() {
		for _, w := range methods {
			j := r.joins(scenario, w)
			longest = slices.Concat(sample{longest}, j.withoutWait, j.withWait).most()
		}
	}
	for _, scenario := range r.bySize() {
		strip := newStrip(scenario, 0, max(1, 1.04*longest/1000))
		var names plot.ConstantTicks
		for row, w := range methods {
			names = append(names, plot.Tick{Value: float64(row), Label: w.name})
			strip.Add(dots{r.joins(scenario, w), w, float64(row)})
		}
		strip.Y.Min, strip.Y.Max = -0.6, float64(len(methods))-0.4
		strip.Y.Tick.Marker, strip.Y.Tick.Length, strip.Y.Width = names, 0, 0
		p.strips = append(p.strips, strip)
	}
	return p
}

// dots draws the joins of one method in a row.
type dots struct {
	joins
	method method
	row    float64
}

// Plot implements [plot.Plotter]. It spreads the dots vertically, because many joins take the same time.
func (d dots) Plot(c draw.Canvas, p *plot.Plot) {
	x, y := p.Transforms(&c)
	c.StrokeLine2(draw.LineStyle{Color: lightGray, Width: 1}, c.Min.X, y(d.row), c.Max.X, y(d.row))
	spread := func(times sample, shape draw.GlyphDrawer) {
		for i, took := range times {
			offset := 0.6 * ((float64(i)+0.5)/float64(len(times)) - 0.5)
			c.DrawGlyph(draw.GlyphStyle{Color: colors[d.method.name], Radius: 2.5, Shape: shape}, vg.Point{X: x(took / 1000), Y: y(d.row + offset)})
		}
	}
	spread(d.withoutWait, draw.CircleGlyph{})
	spread(d.withWait, draw.RingGlyph{})
}
