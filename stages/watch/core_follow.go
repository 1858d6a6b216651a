package watch

import (
	"slices"
	"time"
)

// For a consistent read, kube-apiserver reads the store's revision on any member, and waits until its watch has reached
// that. It requests progress at once, but at most every 100 ms. A read can therefore wait only just after a request, so
// for that long the stream follows the revision: its watchers with ProgressNotify hear of every advance.
const (
	followFor   = 110 * time.Millisecond
	followPause = 2 * time.Millisecond // between two notifications
	// watcherPause lengthens that pause for a stream with many watchers, which bounds the work for one request.
	watcherPause = followPause / 16

	// A client that reads only on this member needs no following, because NoteRead serves it with fewer notifications.
	// A progress request without a local read in the last readDelayMax turns following on for elsewhereFor.
	readDelayMax = 10 * time.Millisecond
	elsewhereFor = 5 * time.Second
)

// following is what decides when a stream gets these notifications.
type following struct {
	until    time.Time // zero unless it is in core.followers
	next     time.Time // the earliest next notification
	revision int64     // of the last one

	readHere, readElsewhere time.Time // the latest of each
}

// follow begins or extends the period in which st follows the revision.
func (c *core) follow(st *Stream, now time.Time) {
	f := &st.following
	if now.Sub(f.readHere) > readDelayMax {
		f.readElsewhere = now
	}
	if st.closed || st.notify == 0 || now.Sub(f.readElsewhere) > elsewhereFor {
		return
	}
	if f.until.IsZero() {
		c.followers, f.revision = append(c.followers, st), c.rev
	}
	f.until = now.Add(followFor)
}

// notifyFollowers sends the notifications that are due. It returns the time until the next one, or 0 if none waits.
func (c *core) notifyFollowers(now time.Time) (wait time.Duration) {
	c.followers = slices.DeleteFunc(c.followers, func(st *Stream) bool {
		f := &st.following
		switch pause := f.next.Sub(now); {
		case st.closed || now.After(f.until):
			f.until = time.Time{}
			return true
		case f.revision == c.rev:
		case pause > 0:
			if wait == 0 || pause < wait {
				wait = pause
			}
		default:
			f.revision, f.next = c.rev, now.Add(max(followPause, time.Duration(len(st.list))*watcherPause))
			for _, w := range st.list {
				if w.notify && w.state == live && w.notified < c.rev && c.notify(w) {
					w.notified = c.rev
				}
			}
		}
		return false
	})
	return wait
}
