package trial

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/tests/outage/internal/verdict"
)

// probe records the requests of one kind to one member.
type probe struct {
	kind   string
	member *member
	steady bool // part of the steady load, and not of a fault

	mu      sync.Mutex
	samples []sample // in the order of their starts
}

type sample struct {
	start, end time.Time // end is zero while the request is in flight
	err        error
}

// request records one call. A call that the end of the run cancels stays in flight.
func (t *trial) request(ctx context.Context, p *probe, timeout time.Duration, call func(context.Context) error) {
	p.mu.Lock()
	i := len(p.samples)
	p.samples = append(p.samples, sample{start: time.Now()})
	p.mu.Unlock()
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := call(bounded)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		t.log(p.kind + " at " + p.member.Name + " failed: " + err.Error())
		p.member.noticeFence(err.Error())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.samples[i].end, p.samples[i].err = time.Now(), err
}

// between returns the requests that started in [from, to).
func (p *probe) between(from, to time.Time) []sample {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.samples), func(s sample) bool {
		return s.start.Before(from) || !s.start.Before(to)
	})
}

func (s sample) inFlight() bool { return s.end.IsZero() }

// works reports whether the latest count completed requests started after since and succeeded.
func (p *probe) works(since time.Time, count int) bool {
	done := slices.DeleteFunc(p.between(since, time.Now()), sample.inFlight)
	failed := func(s sample) bool { return s.err != nil }
	return len(done) >= count && !slices.ContainsFunc(done[len(done)-count:], failed)
}

// phases are the times that divide a run.
type phases struct {
	injected   time.Time // the first fault
	from, to   time.Time // the faults are observed
	ended, now time.Time // the last fault has ended; the run has ended
}

func (p *probe) summary(ph phases) verdict.Probe {
	sum := verdict.Probe{Kind: p.kind, Member: p.member.Name}
	stays := p.steady && !p.member.removed.Load()
	sum.Down = stays && !p.works(ph.ended, streak)
	for _, s := range slices.DeleteFunc(p.between(ph.injected, ph.now), sample.inFlight) {
		// A fault's own requests cannot be repeated, so they count from the start.
		during := s.start.Before(ph.to) && (!p.steady || !s.start.Before(ph.from))
		if s.err == nil {
			sum.Total.OK++
			if during {
				sum.During.OK++
			}
			continue
		}
		sum.Total.Failed++
		sum.Error = s.err.Error()
		if during {
			sum.During.Failed++
		}
		if refusal(s.err) {
			sum.Refused++
		}
		if stays {
			sum.Late = max(sum.Late, s.start.Sub(ph.ended))
		}
	}
	return sum
}

func refusal(err error) bool {
	var known rpctypes.EtcdError
	if errors.As(err, &known) {
		return known.Code() == codes.ResourceExhausted
	}
	return status.Code(err) == codes.ResourceExhausted
}

// longestGap returns the longest time in which no member acknowledged a write.
func longestGap(probes []*probe, ph phases) (gap time.Duration) {
	times := []time.Time{ph.injected, ph.now}
	for _, p := range probes {
		for _, s := range p.between(ph.injected, ph.now) {
			if p.kind == verdict.Write && s.err == nil && !s.inFlight() {
				times = append(times, s.end)
			}
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	for i := 1; i < len(times); i++ {
		gap = max(gap, times[i].Sub(times[i-1]))
	}
	return gap
}
