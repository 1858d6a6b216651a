package watch

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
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

// poll turns following on, and takes the responses.
func (w *world) poll(st *Stream, revision int64) {
	w.t.Helper()
	for range pollsMin {
		w.requestProgress(st)
		w.expectRevisions(st, revision)
	}
}

var notified = CreateRequest{Key: []byte("k"), ProgressNotify: true}

func TestStreamFollowsTheRevisionOnlyAfterAProgressRequest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t, 1000, func(c *Config) { c.ProgressInterval = never })
		defer w.close()
		asking, silent, plain := w.watching(notified), w.watching(notified), w.watching(CreateRequest{Key: []byte("k")})
		w.advance(followPause)
		w.poll(asking, 2)
		w.poll(plain, 2)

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
		w.expectRevisions(plain)
	})
}

func TestOnlyAClientThatKeepsPollingGetsUnrequestedNotifications(t *testing.T) {
	const quick, slow = pollGapMax, pollGapMax + 1
	for name, c := range map[string]struct {
		gaps    []time.Duration // between the requests
		follows bool            // after the last one
	}{
		"one request":        {},
		"two reads":          {gaps: []time.Duration{quick}},
		"a heartbeat":        {gaps: []time.Duration{slow, slow, slow, slow}},
		"pairs of reads":     {gaps: []time.Duration{quick, slow, quick, slow, quick}},
		"polling":            {gaps: []time.Duration{quick, quick}, follows: true},
		"soon after polling": {gaps: []time.Duration{quick, quick, pollingFor}, follows: true},
		"long after polling": {gaps: []time.Duration{quick, quick, pollingFor + 1}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				w := newWorld(t, 1000, func(c *Config) { c.ProgressInterval = never })
				defer w.close()
				st := w.watching(notified)
				for _, gap := range append([]time.Duration{0}, c.gaps...) {
					wait.Advance(gap)
					w.requestProgress(st)
					w.expectRevisions(st, 1)
				}
				w.advance(followPause)
				if c.follows {
					w.expectRevisions(st, 2)
				}
				w.expectRevisions(st)
			})
		})
	}
}

func TestStreamWithManyWatchersFollowsInFewerSteps(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t, 1000, func(c *Config) { c.ProgressInterval = never })
		defer w.close()
		st, other := w.watching(notified), w.watching(notified)
		for range followFor / watcherPause {
			w.create(st, CreateRequest{Key: []byte("k")})
			w.next(st)
		}
		w.poll(st, 1)
		w.poll(other, 1)
		for i := range int64(followFor / followPause) {
			w.advance(followPause)
			w.expectRevisions(other, 2+i)
		}
		w.expectRevisions(st, 2)
	})
}

func TestFollowingStreamsShareOneRateOfNotifications(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t, 1000, func(c *Config) { c.ProgressInterval = never })
		defer w.close()
		streams := make([]*Stream, followFor/watcherPause)
		for i := range streams {
			streams[i] = w.watching(notified)
			w.poll(streams[i], 1)
		}
		for range followFor/followPause - 1 {
			w.advance(followPause)
		}
		for _, st := range streams {
			w.expectRevisions(st, 2)
		}
	})
}

func TestStreamDoesNotFollowWhileItsClientReadsOnlyHere(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w, outlet := newWorld(t, 1000, func(c *Config) { c.ProgressInterval = never }), NewOutlet()
		defer w.close()
		st := w.stage.Open(StreamConfig{Outlet: outlet})
		w.create(st, CreateRequest{Key: []byte("p/"), End: []byte("p0"), ProgressNotify: true})
		w.expectRevisions(st, 1)
		readAndPoll := func(delay time.Duration) {
			w.readRevision(outlet, cacheKey{name: "p"})
			wait.Advance(delay)
			for range pollsMin {
				w.requestProgress(st)
			}
			synctest.Wait()
			w.advance(time.Second)
		}
		readAndPoll(readDelayMax)
		w.expectRevisions(st, 1, 1, 1, 1)
		readAndPoll(readDelayMax + 1)
		w.expectRevisions(st, 2, 2, 2, 2, 3)
		readAndPoll(readDelayMax) // the next read may go elsewhere again
		w.expectRevisions(st, 3, 3, 3, 4)
		wait.Advance(pollingFor)
		readAndPoll(readDelayMax)
		w.expectRevisions(st, 4, 4, 4)
	})
}
