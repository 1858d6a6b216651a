package chart

import (
	"fmt"
	"math"
	"slices"
)

// Series are values along x; NaN and infinities are none. Low and High bound each, if they are there.
type Series struct {
	Name         string
	Y, Low, High []float64
}

func names(all []Series) (n []string) {
	for _, s := range all {
		n = append(n, s.Name)
	}
	return n
}

// Lines shows how values change along x.
type Lines struct {
	Title, Unit, XTitle string
	X                   []string
	Series              []Series
}

func (Lines) height() float64 { return marginTop + plotHeight + 40 }

func (l Lines) draw(c *canvas) {
	most := 0.0
	for _, s := range l.Series {
		for _, v := range slices.Concat(s.Y, s.High) {
			most = max(most, known(v))
		}
	}
	at, column := c.axes(l.Title, l.Unit, l.XTitle, l.X, most)
	l.plot(c, at, column)
}

func (l Lines) plot(c *canvas, at func(float64) float64, column func(int) float64) {
	c.legend(names(l.Series))
	for i, s := range l.Series {
		class, path, pen := fmt.Sprintf("s%d", i%seriesMax), "", "M"
		for j, v := range s.Y {
			if none(v) {
				pen = "M"
				continue
			}
			path += fmt.Sprintf("%s%.1f %.1f", pen, column(j), c.top+at(v))
			pen = "L"
		}
		c.printf(`<path class="line %s" d="%s"/>`, class, path)
		for j, v := range s.Y {
			if none(v) {
				continue
			}
			title := fmt.Sprintf("%s at %s: %s %s", s.Name, l.X[j], Number(v), l.Unit)
			if j < len(s.Low) && j < len(s.High) {
				c.line("range "+class, column(j), at(s.Low[j]), column(j), at(s.High[j]))
				title += fmt.Sprintf(" (%s to %s)", Number(s.Low[j]), Number(s.High[j]))
			}
			c.printf(`<circle class="mark %s" cx="%.1f" cy="%.1f" r="4"><title>%s</title></circle>`,
				class, column(j), c.top+at(v), escape(title))
		}
	}
}

// Stacks shows what a sum along x is made of.
type Stacks struct {
	Title, Unit, XTitle string
	X                   []string
	Series              []Series
}

func (Stacks) height() float64 { return marginTop + plotHeight + 40 }

func (s Stacks) draw(c *canvas) {
	most := 0.0
	for j := range s.X {
		sum := 0.0
		for _, one := range s.Series {
			sum += known(one.Y[j])
		}
		most = max(most, sum)
	}
	at, column := c.axes(s.Title, s.Unit, s.XTitle, s.X, most)
	c.legend(names(s.Series))
	wide := min(plotWidth/float64(len(s.X))*0.6, 60)
	for j := range s.X {
		sum := 0.0
		for i, one := range s.Series {
			v := known(one.Y[j])
			if v == 0 {
				continue
			}
			title := fmt.Sprintf("%s at %s: %s %s", one.Name, s.X[j], Number(v), s.Unit)
			c.box(fmt.Sprintf("mark s%d", i%seriesMax), column(j)-wide/2, at(sum+v), wide, at(sum)-at(sum+v), 1, title)
			sum += v
		}
	}
}

func known(v float64) float64 {
	if none(v) || v < 0 {
		return 0
	}
	return v
}

// Heat shows a value for each pair of X and Y: the larger the darker, with its number in it. Values[i][j] belongs to
// Y[i] and X[j]; NaN is none.
type Heat struct {
	Title, Unit, XTitle, YTitle string
	X, Y                        []string
	Values                      [][]float64
}

func (h Heat) height() float64 { return marginTop + 1.6*rowHeight*float64(len(h.Y)) + 44 }

func (h Heat) draw(c *canvas) {
	c.text(marginLeft, 14, "title", "start", h.Title)
	c.text(width-20, 14, "dim", "end", h.Unit)
	c.text(marginLeft, 34, "dim", "start", h.YTitle+" (down) by "+h.XTitle+" (across)")
	most := 0.0
	for _, row := range h.Values {
		for _, v := range row {
			most = max(most, known(v))
		}
	}
	wide, tall := plotWidth/float64(len(h.X)), 1.6*rowHeight
	for i, y := range h.Y {
		top := marginTop + tall*float64(i)
		c.text(marginLeft-8, top+tall/2+4, "dim", "end", y)
		for j, x := range h.X {
			v := h.Values[i][j]
			share := 0.0
			if most > 0 {
				share = known(v) / most
			}
			title := fmt.Sprintf("%s=%s, %s=%s: %s %s", h.YTitle, y, h.XTitle, x, Number(v), h.Unit)
			c.box("cell", marginLeft+wide*float64(j)+1, top+1, wide-2, tall-2, 0.06+0.5*share, title)
			c.text(marginLeft+wide*(float64(j)+0.5), top+tall/2+4, "", "middle", Number(v))
		}
	}
	for j, x := range h.X {
		c.text(marginLeft+wide*(float64(j)+0.5), marginTop+tall*float64(len(h.Y))+18, "dim", "middle", x)
	}
}

// Ratio is one bar of Ratios.
type Ratio struct {
	Name             string
	Value, Low, High float64
}

// Ratios shows how much better or worse than 1 each is, on a logarithmic scale.
type Ratios struct {
	Title, Unit string
	Bars        []Ratio
}

func (r Ratios) height() float64 { return marginTop + rowHeight*float64(len(r.Bars)) + 24 }

func (r Ratios) draw(c *canvas) {
	const names, numbers = 330.0, 60.0
	c.text(20, 14, "title", "start", r.Title)
	c.text(width-20, 14, "dim", "end", r.Unit)
	span := math.Log(2)
	for _, b := range r.Bars {
		for _, v := range []float64{b.Value, b.Low, b.High} {
			if v > 0 && !none(v) {
				span = max(span, math.Abs(math.Log(v)))
			}
		}
	}
	left, right := names, width-20-numbers
	at := func(v float64) float64 {
		return left + (right-left)*(math.Log(max(v, math.Exp(-span)))+span)/(2*span)
	}
	bottom := marginTop + rowHeight*float64(len(r.Bars))
	for v := math.Exp2(math.Floor(-span / math.Ln2)); v <= math.Exp(span)*1.001; v *= 2 {
		if v < math.Exp(-span)*0.999 {
			continue
		}
		c.line("rule", at(v), marginTop-4, at(v), bottom)
		c.text(at(v), bottom+16, "dim", "middle", Number(v))
	}
	for i, b := range r.Bars {
		y := marginTop + rowHeight*float64(i)
		c.text(names-10, y+15, "", "end", b.Name)
		title := fmt.Sprintf("%s: %s (%s to %s)", b.Name, Number(b.Value), Number(b.Low), Number(b.High))
		class := "mark s0"
		if b.Value < 1 {
			class = "mark s1"
		}
		from, to := min(at(1), at(b.Value)), max(at(1), at(b.Value))
		c.box(class, from, y+4, to-from, rowHeight-8, 1, title)
		c.line("range s7", at(b.Low), y+rowHeight/2, at(b.High), y+rowHeight/2)
		c.text(width-20, y+15, "", "end", Number(b.Value))
	}
}
