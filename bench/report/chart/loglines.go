package chart

import "math"

// LogLines is Lines with a logarithmic axis. Values that are not positive lie at its bottom.
type LogLines Lines

func (l LogLines) height() float64 { return Lines(l).height() }

func (l LogLines) draw(c *canvas) {
	low, high := math.Inf(1), math.Inf(-1) // powers of ten
	for _, s := range l.Series {
		for _, v := range s.Y {
			if known(v) > 0 {
				low, high = min(low, math.Floor(math.Log10(v))), max(high, math.Floor(math.Log10(v))+1)
			}
		}
	}
	if low > high {
		low, high = 0, 1
	}
	ticks := []float64{math.Pow(10, low)}
	for power := low; power < high; power++ {
		ticks = append(ticks, 3*math.Pow(10, power), math.Pow(10, power+1))
	}
	at := func(v float64) float64 { return marginTop + plotHeight*(high-math.Log10(max(v, ticks[0])))/(high-low) }
	Lines(l).plot(c, at, c.frame(l.Title, l.Unit, l.XTitle, l.X, ticks, at))
}
