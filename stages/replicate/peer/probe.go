package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"go.uber.org/zap"

	"sluice/internal/periodic"
)

const (
	driftMax   = time.Second      // of clocks, above which it is logged
	probeFirst = 5 * time.Second  // until the first round trip is observed and the first failure logged
	probeLog   = 30 * time.Second // between two observations of a healthy member
)

// probe asks the peer every few seconds whether it is there, for the round-trip metric and the warnings about
// clocks that drift apart. Nothing depends on the answers.
//
// Rule: contract/disk-and-peer.md section 11.8, contract/operations.md 4.3 and 6.3.
func (p *peer) probe(ctx context.Context) {
	every := periodic.NewTicker(probeEvery)
	defer every.Stop()
	next := time.Now().Add(probeFirst)
	for {
		st, err := p.ask(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			p.probed.Store(&st)
		}
		if now := time.Now(); !now.Before(next) {
			p.report(st, err)
			next = now.Add(probeLog)
			if err != nil {
				next = now.Add(probeFirst)
			}
		}
		select {
		case <-every.C:
		case <-ctx.Done():
			return
		}
	}
}

func (p *peer) report(st Status, err error) {
	name := zap.String("round-tripper-name", "ROUND_TRIPPER_RAFT_MESSAGE")
	if err != nil {
		p.log.Warn("prober detected unhealthy status", name, zap.Duration("rtt", p.probed.Load().RoundTrip), zap.Error(err))
		return
	}
	p.meter.m.RoundTrip.WithLabelValues(p.meter.id).Observe(st.RoundTrip.Seconds())
	if st.ClockDrift.Abs() > driftMax+st.RoundTrip/2 { // a delay in one direction shifts the estimate by that much
		p.log.Warn("prober found high clock drift", name,
			zap.Duration("clock-drift", st.ClockDrift), zap.Duration("rtt", st.RoundTrip))
	}
}

func (p *peer) ask(ctx context.Context) (Status, error) {
	ctx, cancel := context.WithTimeout(ctx, probeEvery)
	defer cancel()
	r, at, err := p.request(ctx, http.MethodGet, "/raft/probing")
	if err != nil {
		return Status{}, err
	}
	start := time.Now()
	resp, err := p.roundTrip(r, at)
	if err != nil {
		p.missed(at)
		return Status{}, err
	}
	defer resp.Body.Close()
	var answer health
	if resp.StatusCode != http.StatusOK {
		return Status{}, fmt.Errorf("%w: %s", errRefusal, resp.Status)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, 4096)).Decode(&answer); err != nil || !answer.OK {
		return Status{}, fmt.Errorf("%w: probe returned %v, %w", errRefusal, answer.OK, err)
	}
	took := time.Since(start)
	return Status{RoundTrip: took, ClockDrift: start.Add(took / 2).Sub(answer.Now)}, nil
}
