// Package elsewhere finds out whether the other members serve clients while this one cannot join them.
//
// Whatever keeps a member from its peers, such as a wrong peer certificate, also blocks every call on the peer URLs.
// So the member requests /readyz on the others' client URLs, which etcd serves too. It sends no password or token.
package elsewhere

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"sluice/internal/sockets"
)

// Probe polls the other members. Set its fields before Run.
type Probe struct {
	URLs     func() []string    // the client URLs of the other members
	TLS      func() *tls.Config // for https URLs
	Interval time.Duration
	Network  sockets.Network // nil is the system's

	streak atomic.Int64 // polls in a row that found a ready member
}

// Serving reports whether a member was ready at the last two polls. One is not enough, because members that restart
// together get ready a moment apart.
func (p *Probe) Serving() bool { return p.streak.Load() >= 2 }

// Run polls until ready is closed or ctx ends. A member that is ready within one interval sends nothing.
func (p *Probe) Run(ctx context.Context, ready <-chan struct{}) {
	defer p.streak.Store(0)
	for {
		select {
		case <-ctx.Done():
			return
		case <-ready:
			return
		case <-time.After(p.Interval):
			p.poll(ctx)
		}
	}
}

func (p *Probe) poll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 4*p.Interval+time.Second)
	defer cancel()
	transport := &http.Transport{TLSClientConfig: p.TLS().Clone(), DisableKeepAlives: true, DialContext: p.dial}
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
	if found.Load() {
		p.streak.Add(1)
	} else {
		p.streak.Store(0)
	}
}

func (p *Probe) dial(ctx context.Context, network, address string) (net.Conn, error) {
	return sockets.OrSystem(p.Network).Dial(ctx, new(net.Dialer), network, address)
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
