package main

import (
	"bytes"
	"fmt"
	"image/color"
	"os"
	"path/filepath"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/text"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgimg"
)

// colors holds the color of each plotted method. They also differ for color-blind readers.
var colors = map[string]color.Color{
	ours.name:    color.RGBA{0, 114, 178, 255},
	kubeadm.name: color.RGBA{213, 94, 0, 255},
	safe.name:    color.RGBA{0, 138, 100, 255},
	old.name:     color.RGBA{170, 80, 140, 255},
}

var lightGray = color.Gray{Y: 225}

// A picture is a column of strips that share the time axis. Its texts are outside the strips,
// so that they cover no data.
type picture struct {
	file, title, note string
	xLabel            string
	strips            []*plot.Plot
}

// pictures returns the pictures for which the report has samples.
func (r *report) pictures() []picture {
	var pictures []picture
	for _, p := range []picture{
		r.writesPicture(ordinaryLoad, "writes.png"),
		r.writesPicture(saturatingLoad, "writes-saturating.png"),
		r.joinTimePicture(),
	} {
		if len(p.strips) > 0 {
			pictures = append(pictures, p)
		}
	}
	return pictures
}

func (r *report) draw(folder string) error {
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	for _, p := range r.pictures() {
		var png bytes.Buffer
		if _, err := (vgimg.PngCanvas{Canvas: p.render()}).WriteTo(&png); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(folder, p.file), png.Bytes(), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func (p picture) render() *vgimg.Canvas {
	const width, margin, header, footer, stripHeight = 600, 10, 52, 26, 100 // points
	image := vgimg.NewWith(vgimg.UseWH(width, header+footer+stripHeight*vg.Length(len(p.strips))), vgimg.UseDPI(144))
	c := draw.New(image)
	c.FillText(lettering(15, draw.XCenter), vg.Point{X: width / 2, Y: c.Max.Y - 22}, p.title)
	c.FillText(lettering(11, draw.XCenter), vg.Point{X: width / 2, Y: c.Max.Y - 39}, p.note)
	c.FillText(lettering(12, draw.XCenter), vg.Point{X: width / 2, Y: margin}, p.xLabel)
	var rows [][]*plot.Plot
	for _, s := range p.strips {
		rows = append(rows, []*plot.Plot{s})
	}
	tiles := draw.Tiles{Rows: len(rows), Cols: 1, PadTop: header, PadBottom: footer, PadLeft: margin, PadRight: margin, PadY: 6}
	for i, row := range plot.Align(rows, tiles, c) {
		p.strips[i].Draw(row[0])
	}
	return image
}

func lettering(size vg.Length, align text.XAlignment) text.Style {
	return text.Style{Color: color.Black, Font: font.Font{Typeface: "Liberation", Variant: "Sans", Size: size}, XAlign: align, Handler: plot.DefaultTextHandler}
}

// newStrip returns a strip with an axis of seconds.
func newStrip(title string, from, to float64) *plot.Plot {
	p := plot.New()
	p.Title.Text, p.Title.Padding = title, 3
	p.Title.TextStyle.Font = lettering(12, draw.XCenter).Font
	p.X.Tick.Label.Font = lettering(11, draw.XCenter).Font
	p.Y.Tick.Label.Font = p.X.Tick.Label.Font
	p.X.Min, p.X.Max, p.X.Padding = from, to, 0
	var ticks plot.ConstantTicks
	for second := 0; second <= int(to); second += 1 + int(to)/20 {
		ticks = append(ticks, plot.Tick{Value: float64(second), Label: fmt.Sprint(second)})
	}
	p.X.Tick.Marker, p.X.Tick.Length = ticks, 4
	return p
}
