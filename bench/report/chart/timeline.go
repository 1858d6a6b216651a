package chart

import "fmt"

// Span is a named part of a Timeline, in seconds.
type Span struct {
	Name     string
	From, To float64
}

// Timeline shows how values change over time. Each series has a value for each of Seconds, which ascend.
type Timeline struct {
	Title, Unit string
	Seconds     []float64
	Series      []Series
	Spans       []Span
	// Limit is drawn as a line if the values come near it. 0 is none.
	Limit float64
}

func (Timeline) height() float64 { return marginTop + plotHeight + 40 }

func (t Timeline) draw(c *canvas) {
	most, end := 0.0, 1.0
	for _, s := range t.Series {
		for j, v := range s.Y {
			most, end = max(most, known(v)), max(end, t.Seconds[j])
		}
	}
	limited := t.Limit > 0 && most >= t.Limit/4
	if limited {
		most = max(most, t.Limit)
	}
	at, _ := c.axes(t.Title, t.Unit, "seconds", nil, most)
	c.legend(names(t.Series))
	x := func(seconds float64) float64 { return marginLeft + plotWidth*min(seconds/end, 1) }
	for _, seconds := range ticks(end) {
		if seconds <= end {
			c.text(x(seconds), marginTop+plotHeight+18, "dim", "middle", Number(seconds))
		}
	}
	for i, s := range t.Spans {
		wide := x(s.To) - x(s.From)
		c.box("cell", x(s.From), marginTop, wide, plotHeight, 0.03+0.09*float64(i%2), s.Name)
		if wide >= 6.6*float64(len(s.Name)) { // a narrow span has only its tooltip
			c.text(x(s.From)+wide/2, marginTop+14, "dim", "middle", s.Name)
		}
	}
	if limited {
		c.line("gate", marginLeft, at(t.Limit), marginLeft+plotWidth, at(t.Limit))
	}
	for i, s := range t.Series {
		var path []byte
		pen := "M%.1f %.1fh0" // with round caps, a value between two gaps is a dot
		for j, v := range s.Y {
			if none(v) {
				pen = "M%.1f %.1fh0"
				continue
			}
			path = fmt.Appendf(path, pen, x(t.Seconds[j]), c.top+at(v))
			pen = "L%.1f %.1f"
		}
		c.printf(`<path class="line s%d" stroke-linecap="round" d="%s"/>`, i%seriesMax, path)
	}
}
