package leadership

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"sluice/internal/sleep"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer"
)

// The peer calls of a handover.
const (
	callMeasure = "measure" // the leader asks a follower for a report
	callPing    = "ping"
	callChosen  = "chosen" // an operator has chosen the leader of the term in the request
	callResign  = "resign" // the leader asks to be replaced
)

// measureBriefly is the request of callMeasure that halves measureFor.
const measureBriefly = "briefly"

const (
	measureFor  = 2 * time.Second
	pingGap     = 50 * time.Millisecond // the mean time between a response and the next ping
	pingTimeout = time.Second
	// Every largeEvery-th ping has largeBytes, which fit into TCP's first window. The time that they add shows the
	// link's bandwidth.
	largeEvery, largeBytes = 4, 8 << 10
	// transmitMin is the least time that largeBytes are taken to add. A shorter one is noise.
	transmitMin = 20 * time.Microsecond
)

var errMeasuring = errors.New("a measurement is already running")

// Calls returns the peer calls that the Controller serves.
func (c *Controller) Calls() map[string]func(request []byte) ([]byte, error) {
	return map[string]func([]byte) ([]byte, error){
		callMeasure: c.serveMeasure, callChosen: c.serveChosen, callResign: c.serveResign,
		callPing: func([]byte) ([]byte, error) { return nil, nil },
	}
}

func measureLength(request []byte) time.Duration {
	if string(request) == measureBriefly {
		return measureFor / 2
	}
	return measureFor
}

// serveMeasure pings the other voters, and returns a report.
func (c *Controller) serveMeasure(request []byte) ([]byte, error) {
	if c.cfg.Usage == nil || !c.measuring.CompareAndSwap(false, true) {
		return nil, errMeasuring
	}
	defer c.measuring.Store(false)
	ctx, cancel := worker.UntilStop(context.Background(), c.env) // a peer call has no context
	defer cancel()
	others, before, began := c.otherVoters(), c.cfg.Usage(), time.Now()
	until := began.Add(measureLength(request))
	all := peercall.FanOut(ctx, others, measureFor+2*pingTimeout, func(ctx context.Context, v members.Member) pings {
		return c.ping(ctx, v.ID, until)
	})
	r := report{Delays: map[uint64]time.Duration{}, Handover: c.latestHandover()}
	r.Capacity.Cores = c.cfg.Usage().coresSince(before, time.Since(began))
	for i, p := range all {
		if len(p.small) > 0 {
			r.Delays[others[i].ID] = p.mean()
		}
	}
	r.Capacity.BytesPerSecond = bandwidth(all)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return json.Marshal(r)
}

// ping measures round trips to a peer, one at a time. Each counts from when it was due, so it includes the pauses of
// this member. A peer that does not know the call gives none.
func (c *Controller) ping(ctx context.Context, id uint64, until time.Time) (p pings) {
	padding := make([]byte, largeBytes)
	for n := 1; time.Now().Before(until) && c.cfg.Network.RunsSluice(id); n++ {
		due := time.Now().Add(rand.N(2 * pingGap))
		if !sleep.For(ctx, time.Until(due)) {
			break
		}
		request, samples := padding[:0], &p.small
		if n%largeEvery == 0 {
			request, samples = padding, &p.large
		}
		call, cancel := context.WithTimeout(ctx, pingTimeout)
		_, err := c.cfg.Network.Call(call, id, callPing, request)
		cancel()
		took := time.Since(due)
		if c.cfg.Pinged != nil {
			c.cfg.Pinged()
		}
		if errors.Is(err, peer.ErrNoHandler) {
			return pings{}
		} else if err != nil {
			took = max(took, pingTimeout)
		}
		*samples = append(*samples, took)
	}
	return p
}

// pings are the round trips to one peer. The methods need a small one.
type pings struct{ small, large []time.Duration }

// mean returns the mean round trip of a request that arrives at any time. A slow ping has kept others from being sent,
// which would have waited for the same pause, so they are added.
func (p pings) mean() time.Duration {
	var sum, count time.Duration
	for _, samples := range [][]time.Duration{p.small, p.large} {
		for _, took := range samples {
			for floor := slices.Min(samples); took >= floor; took -= pingGap {
				sum += took
				count++
			}
		}
	}
	return sum / count
}

// bandwidth estimates this member's bandwidth from the pings to its nearest peer. On a congested link, such as a slow
// leader's, the wait in the queue varies by more than a large ping adds.
func bandwidth(all []pings) float64 {
	usable := slices.DeleteFunc(slices.Clone(all), func(p pings) bool { return len(p.small) == 0 })
	if len(usable) == 0 {
		return 0
	}
	return slices.MinFunc(usable, func(a, b pings) int { return cmp.Compare(a.mean(), b.mean()) }).bytesPerSecond()
}

// bytesPerSecond estimates the link's bandwidth from the fastest ping of each size, or returns 0 if it cannot.
func (p pings) bytesPerSecond() float64 {
	if len(p.large) == 0 || slices.Min(p.large) >= pingTimeout {
		return 0
	}
	return largeBytes / max(slices.Min(p.large)-slices.Min(p.small), transmitMin).Seconds()
}
