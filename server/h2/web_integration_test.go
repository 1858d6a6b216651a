//go:build integration || long

package h2_test

import (
	"fmt"
	"io"
	"net/http"
	"testing"
)

// A body that comes byte by byte takes no more memory than one that comes in pieces.
func TestWebSmallFrames(t *testing.T) {
	arrived, read := make(chan struct{}), make(chan string, 1)
	s := nativeWeb(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		<-arrived
		b, err := io.ReadAll(r.Body)
		read <- fmt.Sprint(len(b), err)
	}))
	r := s.connect(t)
	r.open(1, "", false, "", "", ":method", "POST", ":scheme", "http", ":path", "/", ":authority", "x")
	before := liveHeap()
	const n = 100_000 // within the window
	for i := range n {
		r.must(r.WriteData(1, i == n-1, []byte{'x'}))
	}
	r.must(r.WritePing(false, [8]byte{}))
	r.next() // its answer: all is taken in
	if grown := liveHeap() - before; grown > 10*n {
		t.Errorf("%d bytes of body take %d bytes of memory", n, grown)
	}
	close(arrived)
	if got := <-read; got != fmt.Sprint(n, " <nil>") {
		t.Errorf("the handler has read %s", got)
	}
}
