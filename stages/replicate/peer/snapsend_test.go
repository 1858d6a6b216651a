//go:build integration || long

package peer

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

// outdatedImages provides only images that are outdated.
type outdatedImages struct{ Images }

type outdatedImage struct{ Image }

func (i outdatedImages) Image(index uint64) (Image, bool) {
	image, ok := i.Images.Image(index)
	return outdatedImage{image}, ok
}

func (outdatedImage) Outdated() bool { return true }

func TestOutdatedSnapshotIsResumedOnlyWhileItMakesProgress(t *testing.T) {
	a := newNode(t, 0xa, func(c *Config, _ *httptest.Server) { c.Images = outdatedImages{c.Images} })
	b := newNode(t, 0xb)
	way := newDoor(t, b.server.Listener.Addr().String())
	a.SetMembership(Membership{Members: []Member{{ID: 0xb, URLs: []string{way.url()}}}})
	b.SetMembership(Membership{Members: []Member{a.member()}})
	connected(t, a, b)
	data := database(1, 8<<20)
	a.files.hold(9, data)
	way.cutAfter(2 << 20)
	a.Send(0xb, list(msgSnap(0xa, 0xb, 9)))
	a.inbox.event(t, "delivery", func(in Input) bool { return in.Snapshot == SnapshotDelivered })
	if !bytes.Equal(b.files.get(9), data) {
		t.Errorf("received %d of %d bytes", len(b.files.get(9)), len(data))
	}

	way.close()
	a.Send(0xb, list(msgSnap(0xa, 0xb, 9)))
	a.inbox.event(t, "failure", func(in Input) bool { return in.Snapshot == SnapshotFailed }) // long before SnapshotKeep
}

// hookedImages calls before at the start of each reading of an image.
type hookedImages struct {
	Images
	before func()
}

type hookedImage struct {
	Image
	before func()
}

func (i hookedImages) Image(index uint64) (Image, bool) {
	image, ok := i.Images.Image(index)
	return hookedImage{image, i.before}, ok
}

func (i hookedImage) WriteTo(w io.Writer) (int64, error) {
	i.before()
	return i.Image.WriteTo(w)
}

// The receiver drops a request that is silent for 5 s, and skipping some gigabytes takes longer.
func TestResumedSnapshotIsPostedOnlyOnceItsStartHasBeenSkipped(t *testing.T) {
	var readings, skipped atomic.Int32
	posted := make(chan struct{}, 100)
	a := newNode(t, 0xa, func(c *Config, _ *httptest.Server) {
		c.Images = hookedImages{c.Images, func() {
			if readings.Add(1) != 2 {
				return
			}
			select {
			case <-posted:
			case <-time.After(300 * time.Millisecond): // only gives a premature request the time to arrive
				skipped.Add(1)
			}
		}}
	})
	b := newNode(t, 0xb, func(_ *Config, s *httptest.Server) {
		serve := s.Config.Handler
		s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if offset := r.Header.Get(headerOffset); offset != "" && offset != "0" {
				posted <- struct{}{}
			}
			serve.ServeHTTP(w, r)
		})
	})
	sendBrokenSnapshot(t, a, b)
	if skipped.Load() != 1 {
		t.Error("the request came before the start was skipped")
	}
}

// sendBrokenSnapshot sends a snapshot whose first request breaks, and waits until b has all of it.
func sendBrokenSnapshot(t *testing.T, a, b *node) {
	t.Helper()
	way := newDoor(t, b.server.Listener.Addr().String())
	a.SetMembership(Membership{Members: []Member{{ID: 0xb, URLs: []string{way.url()}}}})
	b.SetMembership(Membership{Members: []Member{a.member()}})
	connected(t, a, b)
	data := database(1, 8<<20)
	a.files.hold(9, data)
	way.cutAfter(2 << 20)
	a.Send(0xb, list(msgSnap(0xa, 0xb, 9)))
	a.inbox.event(t, "delivery", func(in Input) bool { return in.Snapshot == SnapshotDelivered })
	if got := b.files.get(9); !bytes.Equal(got, data) {
		t.Errorf("received %d of %d bytes", len(got), len(data))
	}
}

func TestReceiverKeepsATransferWhileTheSenderSkipsItsStart(t *testing.T) {
	t.Parallel()
	const keep = 3 * time.Second
	var readings atomic.Int32
	a := newNode(t, 0xa, func(c *Config, _ *httptest.Server) {
		c.SnapshotKeep = keep
		c.Images = hookedImages{c.Images, func() {
			if readings.Add(1) == 2 {
				time.Sleep(keep + time.Second)
			}
		}}
	})
	b := newNode(t, 0xb, func(c *Config, _ *httptest.Server) { c.SnapshotKeep = keep })
	sendBrokenSnapshot(t, a, b)
	if n := readings.Load(); n != 2 {
		t.Errorf("the database was read %d times, so the transfer began again", n)
	}
}

func TestSkippingEndsWithTheRequest(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	out := &counted{ctx: ctx, w: io.Discard, skip: 100, sum: crc32.New(castagnoli)}
	if _, err := out.Write(make([]byte, 10)); !errors.Is(err, context.Canceled) {
		t.Errorf("the write gives %v", err)
	}
}
