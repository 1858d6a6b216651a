// Package elsewhere finds out whether the other members serve clients while this one cannot join them.
//
// Whatever keeps a member from its peers, such as a wrong peer certificate, also blocks every call on the peer URLs.
// So the member requests /readyz on the others' client URLs, which etcd serves too. It sends no password or token.
package elsewhere

import (
	"context"
	"crypto/tls"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"sluice/internal/sleep"
)

const (
	// steadyPolls is the number of equal results after which a member without a leader polls less often.
	steadyPolls = 4
	// backoffMax is its longest pause, in intervals.
	backoffMax = 16
)

// Member is the local member.
type Member interface {
	Ready() <-chan struct{}
	Leader() uint64
	LeaderChanged() <-chan struct{}
}

// Probe polls the other members. Set its fields before Run.
type Probe struct {
	URLs     func() []string    // the client URLs of the other members
	TLS      func() *tls.Config // for https URLs
	Interval time.Duration

	streak atomic.Int64 // polls in a row that found a ready member
}

// Serving reports whether a member was ready at the last two polls. One is not enough, because members that restart
// together get ready a moment apart.
func (p *Probe) Serving() bool { return p.streak.Load() >= 2 }

// Run polls until m is ready, and from then on whenever it has no leader, until ctx ends. A member that gets ready, or
// finds a leader, within one interval sends nothing.
func (p *Probe) Run(ctx context.Context, m Member) {
	p.pollDuring(ctx, p.Interval, func() {
		select {
		case <-m.Ready():
		case <-ctx.Done():
		}
	})
	for awaitLeader(ctx, m, false) {
		p.pollDuring(ctx, backoffMax*p.Interval, func() { awaitLeader(ctx, m, true) })
	}
}

// awaitLeader waits until m has a leader, or has none. It returns false if ctx ends first.
func awaitLeader(ctx context.Context, m Member, present bool) bool {
	for ctx.Err() == nil {
		changed := m.LeaderChanged()
		if (m.Leader() != 0) == present {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return false
}

// pollDuring polls until wait returns, and then forgets the results. While they stay the same, the pause between two
// polls doubles up to pauseMax.
func (p *Probe) pollDuring(ctx context.Context, pauseMax time.Duration, wait func()) {
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		pause, repeats, last := p.Interval, 0, false
		for sleep.For(ctx, pause) {
			found := p.poll(ctx)
			if found != last {
				pause, repeats, last = p.Interval, 0, found
			}
			repeats++
			if repeats >= steadyPolls {
				pause = min(2*pause, pauseMax)
			}
			if found {
				p.streak.Add(1)
			} else {
				p.streak.Store(0)
			}
		}
	})
	wait()
	cancel()
	polling.Wait()
	p.streak.Store(0)
}

// poll reports whether another member is ready.
func (p *Probe) poll(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 4*p.Interval+time.Second)
	defer cancel()
	transport := &http.Transport{TLSClientConfig: p.TLS().Clone(), DisableKeepAlives: true}
	var found atomic.Bool
	var requests sync.WaitGroup
	for _, url := range p.URLs() {
		requests.Go(func() {
			if isReady(ctx, transport, url) {
				found.Store(true)
				cancel()
			}
		})
	}
	requests.Wait()
	return found.Load()
}

func isReady(ctx context.Context, transport http.RoundTripper, url string) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/readyz", http.NoBody)
	if err != nil {
		return false
	}
	response, err := transport.RoundTrip(request) // unlike a client, it follows no redirect
	if err != nil {
		return false
	}
	defer func() { _ = response.Body.Close() }()
	return response.StatusCode == http.StatusOK
}
