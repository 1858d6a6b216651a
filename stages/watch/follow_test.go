package watch

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice/internal/testkit/wait"
	"sluice/runtime/bubble"
)

// advance changes a key that nobody watches, and waits for d.
func (w *world) advance(d time.Duration) {
	w.change(op{"other", []byte("v")})
	synctest.Wait()
	wait.Advance(d)
}

// expectRevisions checks the headers of all queued responses.
func (w *world) expectRevisions(st *Stream, want ...int64) {
	w.t.Helper()
	synctest.Wait()
	var got []int64
	messages, err := st.Take(w.t.Context(), nil, 1<<20)
	for _, m := range messages {
		got = append(got, slices.Repeat([]int64{m.Revision}, len(m.Heads))...)
	}
	if err != nil || !slices.Equal(got, want) {
		w.t.Errorf("got the revisions %v, want %v: %v", got, want, err)
	}
}

func (w *world) requestProgress(st *Stream) {
	if err := st.Progress(w.t.Context()); err != nil {
		w.t.Error(err)
	}
}

func TestStreamFollowsTheRevisionOnlyAfterAProgressRequest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t, 1000, func(c *Config) { c.ProgressInterval = never })
		defer w.close()
		notified := CreateRequest{Key: []byte("k"), ProgressNotify: true}
		asking, silent, plain := w.watching(notified), w.watching(notified), w.watching(CreateRequest{Key: []byte("k")})
		w.advance(followPause)
		w.requestProgress(asking)
		w.requestProgress(plain)
		w.expectRevisions(asking, 2)

		for range 3 {
			w.advance(0)
		}
		w.expectRevisions(asking, 3)
		wait.Advance(followPause) // the rest of a burst needs no further change
		w.expectRevisions(asking, 5)

		wait.Advance(followFor - followPause)
		w.advance(followPause)
		w.advance(time.Second)
		w.expectRevisions(asking, 6)
		w.expectRevisions(silent)
		w.expectRevisions(plain, 2)
	})
}

func TestStreamWithManyWatchersFollowsInFewerSteps(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t, 1000, func(c *Config) { c.ProgressInterval = never })
		defer w.close()
		st := w.watching(CreateRequest{Key: []byte("k"), ProgressNotify: true})
		for range followFor / watcherPause {
			w.create(st, CreateRequest{Key: []byte("k")})
			w.next(st)
		}
		w.requestProgress(st)
		for range followFor / followPause {
			w.advance(followPause)
		}
		w.expectRevisions(st, 1, 2)
	})
}

func TestStreamDoesNotFollowWhileItsClientReadsOnlyHere(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w, outlet := newWorld(t, 1000, func(c *Config) { c.ProgressInterval = never }), NewOutlet()
		defer w.close()
		st := w.stage.Open(StreamConfig{Outlet: outlet})
		w.create(st, CreateRequest{Key: []byte("p/"), End: []byte("p0"), ProgressNotify: true})
		w.expectRevisions(st, 1)
		readAndRequest := func(delay time.Duration) {
			w.readRevision(outlet, cacheKey{name: "p"})
			wait.Advance(delay)
			w.requestProgress(st)
			w.advance(time.Second)
		}
		readAndRequest(readDelayMax)
		w.expectRevisions(st, 1, 1)
		readAndRequest(readDelayMax + 1)
		w.expectRevisions(st, 2, 2, 3)
		readAndRequest(readDelayMax) // the next read may go elsewhere again
		w.expectRevisions(st, 3, 4)
		wait.Advance(elsewhereFor)
		readAndRequest(readDelayMax)
		w.expectRevisions(st, 4)
	})
}
