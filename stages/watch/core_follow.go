package watch

import (
	"slices"
	"time"
)

// For a consistent read, kube-apiserver reads the store's revision on any member, and waits until its watch has reached
// that. It requests progress at once, but at most every 100 ms. A read can therefore wait only just after a request, so
// for that long the stream follows the revision: its watchers with ProgressNotify hear of every advance.
//
// etcd sends no such notifications, so only a client that keeps waiting gets them. It shows that by a run of quick
// requests, which neither a heartbeat nor a few reads produce.
const (
	followFor   = 110 * time.Millisecond
	followPause = 2 * time.Millisecond // between two notifications
	// watcherPause lengthens that pause, so that all following streams together get at most one notification in this
	// time. Each stream has an equal share, however many watchers the others have.
	watcherPause = followPause / 16

	// A run of pollsMin requests, each within pollGapMax of the last, turns following on for pollingFor.
	pollsMin   = 3
	pollGapMax = 250 * time.Millisecond
	pollingFor = 5 * time.Second
	// A request within readDelayMax of a local read does not turn it on, because NoteRead serves such a client with fewer
	// notifications.
	readDelayMax = 10 * time.Millisecond
)

// following is what decides when a stream gets these notifications.
type following struct {
	until    time.Time // zero unless it is in core.followers
	next     time.Time // the earliest next notification
	revision int64     // of the last one

	polls                    int       // the length of the current run of requests
	asked, polling, readHere time.Time // the latest request, the latest that turned following on, and the latest read
}

// follow notes a progress request, which may begin or extend the period in which st follows the revision.
func (c *core) follow(st *Stream, now time.Time) {
	f := &st.following
	if now.Sub(f.asked) > pollGapMax {
		f.polls = 0
	}
	f.polls++
	f.asked = now
	if f.polls >= pollsMin && now.Sub(f.readHere) > readDelayMax {
		f.polling = now
	}
	if st.closed || st.shared || st.notify == 0 || now.Sub(f.polling) > pollingFor {
		return
	}
	if f.until.IsZero() {
		c.followers, f.revision = append(c.followers, st), c.rev
	}
	f.until = now.Add(followFor)
}

// notifyFollowers sends the notifications that are due. It returns the time until the next one, or 0 if none waits.
func (c *core) notifyFollowers(now time.Time) (wait time.Duration) {
	perWatcher := time.Duration(len(c.followers)) * watcherPause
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
			f.revision, f.next = c.rev, now.Add(max(followPause, time.Duration(len(st.list))*perWatcher))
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
