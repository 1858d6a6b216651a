//go:build long

package archive

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"sluice/tests/testkit/need"
)

// proxy stands between the members and the S3 server.
type proxy struct {
	w       *world
	address string
	server  *http.Server
	store   http.Handler

	fault atomic.Pointer[http.HandlerFunc] // takes the place of store
	hits  atomic.Int64                     // requests that met a fault
}

func (w *world) startProxy() *proxy {
	target, err := url.Parse(w.s3.Endpoint)
	w.check(err)
	store := httputil.NewSingleHostReverseProxy(target) // it keeps the Host header, which is signed
	store.ErrorLog = log.New(io.Discard, "", 0)
	p := &proxy{w: w, address: need.Address(w), store: store}
	p.listen()
	w.Cleanup(p.close)
	return p
}

func (p *proxy) listen() {
	listener, err := net.Listen("tcp", p.address)
	p.w.check(err)
	server := &http.Server{Handler: p}
	p.server = server
	go func() { _ = server.Serve(listener) }() // until close
}

func (p *proxy) close() { _ = p.server.Close() }

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if fault := p.fault.Load(); fault != nil {
		p.hits.Add(1)
		(*fault)(w, r)
		return
	}
	p.store.ServeHTTP(w, r)
}

// sum adds a metric of all members.
func (w *world) sum(metric string) (sum float64) {
	for _, d := range w.cluster.Members {
		samples, err := d.Scrape(w.bounded())
		w.check(err)
		sum += samples[metric]
	}
	return sum
}

func (w *world) awaitMetricAbove(metric string, floor float64) {
	w.Helper()
	w.eventually(func(context.Context) error {
		if w.sum(metric) <= floor {
			return errors.New(metric + " does not rise")
		}
		return nil
	})
}

func TestAFailingStoreFailsNoRequestAndTheArchiveCatchesUp(t *testing.T) {
	w := newWorld(t)
	p := w.startProxy()
	// An election would fail requests too, so a busy machine must not cause one.
	w.start(3, "--archive-endpoint=http://"+p.address, "--election-timeout=5000")
	load := w.startLoad(w.connect("", w.cluster.Members...))
	member := w.connect("", w.cluster.Members[0])
	var hashes []hash
	// during keeps writing until the members report that the archive is behind, and then ends the fault.
	during := func(name string, end func()) {
		t.Log("the store is", name)
		hashes = append(hashes, w.hashAt(member, load.advance(100)))
		w.awaitMetricAbove("sluice_archive_lag_seconds", 3*2) // 2 s on each member
		end()
		w.awaitArchived(load.acknowledged())
	}
	behindProxy := func(name string, fault http.HandlerFunc) {
		hits := p.hits.Load()
		p.fault.Store(&fault)
		w.eventually(func(context.Context) error {
			if p.hits.Load() == hits {
				return errors.New("no request reaches the store")
			}
			return nil
		})
		during(name, func() { p.fault.Store(nil) })
	}

	failures := w.sum("sluice_archive_failures_total")
	p.close()
	w.s3.Kill()
	w.awaitMetricAbove("sluice_archive_failures_total", failures)
	during("stopped", func() {
		w.check(w.s3.Start(w.Context()))
		p.listen()
	})

	behindProxy("slow", func(out http.ResponseWriter, r *http.Request) {
		for p.fault.Load() != nil && t.Context().Err() == nil {
			time.Sleep(50 * time.Millisecond)
		}
		p.store.ServeHTTP(out, r)
	})
	behindProxy("returning errors", func(out http.ResponseWriter, _ *http.Request) {
		out.WriteHeader(http.StatusServiceUnavailable)
	})
	behindProxy("storing objects but returning errors", func(out http.ResponseWriter, r *http.Request) {
		p.store.ServeHTTP(httptest.NewRecorder(), r)
		out.WriteHeader(http.StatusInternalServerError)
	})

	load.stop()
	if len(load.failures) > 0 {
		t.Errorf("%d requests failed, the first with: %v", len(load.failures), load.failures[0])
	}
	hashes = append(hashes, w.hashAt(member, 0))
	w.awaitArchived(hashes[len(hashes)-1].HashRevision)
	w.wantOneSoundRange()
	for _, want := range hashes {
		w.wantRestorable(want)
	}
}

// The new leader has got the end of the backlog in a snapshot, so only the others can upload it.
func TestALeaderWithoutTheBacklogLeavesNoGap(t *testing.T) {
	w := newWorld(t)
	w.start(3, "--snapshot-count=50", "--snapshot-catchup-entries=10")
	leader := w.leader()
	load := w.startLoad(w.connect("", leader))
	w.awaitArchived(load.advance(20))
	late := w.cluster.Members[(slices.Index(w.cluster.Members, leader)+1)%3]
	late.Kill()
	w.s3.Kill()
	want := w.hashAt(w.connect("", leader), load.advance(200))
	w.check(late.Start(w.Context()))
	w.moveLeader(late)
	w.check(w.s3.Start(w.Context()))
	w.awaitArchived(load.advance(20))
	w.wantOneSoundRange()
	w.wantRestorable(want)
}
