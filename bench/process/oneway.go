package process

import "time"

// direction names the members that send and receive some bytes, regardless of which one dialled.
type direction struct{ sender, receiver string }

// flow is one half of a connection.
type flow int

const (
	fromDialler flow = iota
	toDialler
)

// Hold keeps back the bytes that sender sends to receiver from now on, until Heal. The opposite direction stays open.
// It applies to the connections that either member dials, so both need a [Links.Name].
func (l *Links) Hold(sender, receiver string) { l.HoldSince(sender, receiver, time.Now()) }

// HoldSince is like Hold for the bytes sent after since. Earlier bytes that were held are delivered.
func (l *Links) HoldSince(sender, receiver string, since time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holds[direction{sender, receiver}] = since
	l.cond.Broadcast()
}

// DelayOneWay delays the bytes that sender sends to receiver from now on by d, until Heal. They keep their order. As
// with Hold, both members need a name.
func (l *Links) DelayOneWay(sender, receiver string, d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.oneWayDelays[direction{sender, receiver}] = d
}

// direction requires l.mu.
func (l *Links) direction(w *way, f flow) direction {
	if f == fromDialler {
		return direction{l.ids[w.id], w.to}
	}
	return direction{w.to, l.ids[w.id]}
}

// isHeld requires l.mu.
func (l *Links) isHeld(d direction, sent time.Time) bool {
	since, held := l.holds[d]
	return held && sent.After(since)
}
