package statuspage

import (
	"sync"
	"time"

	"sluice/server/diagnosis/findings"
)

// growth follows this member's database.
type growth struct {
	mu       sync.Mutex // guards below: Run and requests both observe
	trend    findings.Trend
	observed time.Time
}

// capacity records the database's state and returns the outlook.
func (p *Pipeline) capacity(st State) *findings.Capacity {
	g := &p.growth
	g.mu.Lock()
	defer g.mu.Unlock()
	g.observed = p.cfg.Now()
	c := g.trend.Observe(findings.Reading{
		At: g.observed, Size: st.Store.Size, Quota: st.Store.Quota,
		CompactRevision: st.CompactRevision, AutoCompaction: st.AutoCompaction,
	})
	c.LowVolume = st.LowVolume
	return &c
}

// sampleCapacity keeps the trend going while nobody requests figures.
func (p *Pipeline) sampleCapacity() {
	p.growth.mu.Lock()
	due := p.cfg.Now().Sub(p.growth.observed) >= findings.SampleEvery
	p.growth.mu.Unlock()
	if due {
		p.capacity(p.cfg.State(0, 0))
	}
}
