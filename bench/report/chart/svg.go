package chart

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"math"
	"strconv"
)

// Panel is one drawing of a column.
type Panel interface {
	height() float64
	draw(c *canvas)
}

const (
	width      = 760.0
	marginLeft = 70.0
	marginTop  = 44.0 // title and legend
	plotHeight = 190.0
	plotWidth  = width - marginLeft - 20
	rowHeight  = 22.0
	gap        = 26.0
)

// style makes a drawing readable on light and dark ground. Series have the classes s0 to s7.
const style = `svg{font:12px system-ui,sans-serif;--ink:#1f2328;--dim:#656d76;--rule:#d8dee4;--ground:#fff}
@media(prefers-color-scheme:dark){svg{--ink:#e6edf3;--dim:#9198a1;--rule:#30363d;--ground:#0d1117}}
.ground{fill:var(--ground)}text{fill:var(--ink)}.dim{fill:var(--dim)}.title{font-weight:600;font-size:14px}
.rule{stroke:var(--rule);stroke-width:1}.line{fill:none;stroke-width:2}.range{stroke-width:1}
.s0{--c:#2f6fde}.s1{--c:#d9730d}.s2{--c:#2a9d6f}.s3{--c:#c2479b}.s4{--c:#8a63d2}.s5{--c:#b8931a}.s6{--c:#1796ad}.s7{--c:#7d8590}
.line,.range{stroke:var(--c)}.mark{fill:var(--c)}.cell{fill:#2f6fde}.gate{stroke:#d1242f;stroke-width:1.5}`

const seriesMax = 8

// canvas is an SVG document that grows downwards.
type canvas struct {
	bytes.Buffer
	top float64 // of the panel that is being drawn
}

func (c *canvas) printf(format string, args ...any) { fmt.Fprintf(&c.Buffer, format, args...) }

// text writes s at x, y from the panel's top. anchor is start, middle or end.
func (c *canvas) text(x, y float64, class, anchor, s string) {
	c.printf(`<text x="%.1f" y="%.1f" class="%s" text-anchor="%s">%s</text>`, x, c.top+y, class, anchor, escape(s))
}

func (c *canvas) line(class string, x1, y1, x2, y2 float64) {
	c.printf(`<line class="%s" x1="%.1f" y1="%.1f" x2="%.1f" y2="%.1f"/>`, class, x1, c.top+y1, x2, c.top+y2)
}

// box is a rectangle with a title; opacity is 0 to 1.
func (c *canvas) box(class string, x, y, w, h, opacity float64, title string) {
	c.printf(`<rect class="%s" x="%.1f" y="%.1f" width="%.1f" height="%.1f" fill-opacity="%.2f"><title>%s</title></rect>`,
		class, x, c.top+y, max(w, 0.5), max(h, 0.5), opacity, escape(title))
}

func escape(s string) string {
	var b bytes.Buffer
	_ = xml.EscapeText(&b, []byte(s)) // a buffer takes everything
	return b.String()
}

// SVG draws the panels below each other.
func SVG(w io.Writer, title string, panels ...Panel) error {
	var c canvas
	c.top = gap
	for _, p := range panels {
		p.draw(&c)
		c.top += p.height() + gap
	}
	_, err := fmt.Fprintf(w, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %.0f %.0f" role="img" aria-label="%s">`+
		`<style>%s</style><rect class="ground" width="100%%" height="100%%"/>%s</svg>`+"\n",
		width, c.top, escape(title), style, c.String())
	if err != nil {
		return fmt.Errorf("draw %s: %w", title, err)
	}
	return nil
}

// Number writes v with about three digits.
func Number(v float64) string {
	switch a := math.Abs(v); {
	case none(v):
		return "-"
	case v == 0:
		return "0"
	case a >= 1e6:
		return fmt.Sprintf("%.3gM", v/1e6)
	case a >= 1e4:
		return fmt.Sprintf("%.3gk", v/1e3)
	case a >= 100:
		return fmt.Sprintf("%.0f", v)
	default:
		return strconv.FormatFloat(v, 'g', 3, 64)
	}
}

// none says that v is not to be drawn.
func none(v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) }

// ticks are round numbers from 0 to at least most, which is not negative, four to eight of them.
func ticks(most float64) []float64 {
	if most == 0 {
		most = 1
	}
	step := math.Pow(10, math.Floor(math.Log10(most)))
	for _, part := range []float64{0.2, 0.25, 0.5, 1, 2} {
		if most/(step*part) <= 6 {
			step *= part
			break
		}
	}
	t := []float64{0}
	for v := step; v < most+step*0.999; v += step {
		t = append(t, v)
	}
	return t
}

// legend names the series beside the panel's title.
func (c *canvas) legend(names []string) {
	if len(names) < 2 {
		return
	}
	x, y := marginLeft, 20.0
	for i, name := range names {
		if x+14+6.6*float64(len(name)) > width {
			x, y = marginLeft, y+12
		}
		c.box(fmt.Sprintf("mark s%d", i%seriesMax), x, y, 10, 10, 1, name)
		c.text(x+14, y+9, "dim", "start", name)
		x += 26 + 6.6*float64(len(name))
	}
}

// axes draws title, rules with numbers, and the names along x; it returns where a value and a column stand.
func (c *canvas) axes(title, unit, xTitle string, x []string, most float64) (at func(float64) float64, column func(int) float64) {
	t := ticks(most)
	top := t[len(t)-1]
	at = func(v float64) float64 { return marginTop + plotHeight*(1-v/top) }
	return at, c.frame(title, unit, xTitle, x, t, at)
}

// frame draws the axes for any scale, and returns the position of a column.
func (c *canvas) frame(
	title, unit, xTitle string, x []string, ticks []float64, at func(float64) float64,
) (column func(int) float64) {
	c.text(marginLeft, 14, "title", "start", title)
	c.text(width-20, 14, "dim", "end", unit)
	for _, v := range ticks {
		c.line("rule", marginLeft, at(v), marginLeft+plotWidth, at(v))
		c.text(marginLeft-8, at(v)+4, "dim", "end", Number(v))
	}
	column = func(i int) float64 { return marginLeft + plotWidth*(float64(i)+0.5)/float64(len(x)) }
	for i, name := range x {
		c.text(column(i), marginTop+plotHeight+18, "dim", "middle", name)
	}
	c.text(marginLeft+plotWidth/2, marginTop+plotHeight+36, "dim", "middle", xTitle)
	return column
}
