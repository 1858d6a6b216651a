package persist

import "time"

const (
	// LingerDefault is the value of SetLinger at first.
	LingerDefault = 5 * time.Millisecond
	// lingerSyncMin is how long syncs must take for waiting to be tried: the runtime's timers are a millisecond coarse.
	lingerSyncMin = 3 * time.Millisecond
	// lingerPauseMax bounds the backoff, in syncs.
	lingerPauseMax = 256
)

// linger decides whether a write waits for those whom the last one has answered. It is an exception to design.md
// section 2, rule 3, that no timer buys a batch.
//
// Clients that write again as soon as they have an answer come just after the next sync has begun. They wait for its
// end and then for their own: two groups take turns, and on a slow disk every write takes two syncs. Waiting a moment
// makes them one group. With syncs of 10 ms and clients that are back after 2, a write takes 12 ms instead of 20.
//
// It never waits beyond half a sync after the last one's end, nor for more entries than that one had. So neither an idle
// log waits, nor a single client. Where writes come at their own pace it is time lost, and is tried more and more rarely.
type linger struct {
	entries int           // of the last sync; 0 once nobody is waited for
	ended   int64         // when it did, in nanoseconds
	usual   time.Duration // the log's estimate of a sync
	skip    int           // syncs that pass before waiting is tried again
	pause   int           // the skip after the next wait that does not pay
}

// synced records a sync of so many entries that has ended now.
func (l *linger) synced(entries int, usual time.Duration, now int64) {
	l.entries, l.ended, l.usual = entries, now, usual
	if l.skip > 0 || l.usual < lingerSyncMin {
		l.entries, l.skip = 0, max(l.skip-1, 0)
	}
}

// expect says, once after a sync, how many entries are worth waiting for, and until when. 0 is none.
func (l *linger) expect(most time.Duration) (entries int, until int64) {
	entries, l.entries = l.entries, 0
	if most == 0 {
		return 0, 0
	}
	return entries, l.ended + int64(min(l.usual/2, most))
}

// gave takes how many of the expected entries came. It has paid if they are three quarters: of writes that come at
// their own pace, half a sync brings half.
func (l *linger) gave(came, expected int) {
	if 4*came >= 3*expected {
		l.pause /= 2
		return
	}
	l.skip, l.pause = l.pause, min(max(1, 4*l.pause), lingerPauseMax)
}

// entriesOf counts the entries in messages.
func entriesOf(batch []Message) (n int) {
	for _, m := range batch {
		if a, ok := m.(Append); ok {
			n += len(a.Entries)
		}
	}
	return n
}
