package peer

import (
	"net/http"
	"strconv"
	"strings"
)

// headerLockKeys is on the stream requests and responses of a member whose Lock service finds a lease's key whatever
// its suffix. It lists the members that the sender knows to do so, including itself. A member that has restarted thus
// learns about a peer that is down.
const headerLockKeys = "X-Sluice-Unique-Lock-Keys"

// The values of peer.lockKeys.
const (
	lockKeysUnknown = iota
	lockKeysPlain
	lockKeysUnique
)

// UniqueLockKeys reports whether the member supported unique lock keys when it was last connected, and whether that is
// known.
func (t *Transport) UniqueLockKeys(id uint64) (supported, known bool) {
	p := t.known.Load().find(id)
	if p == nil {
		return false, false
	}
	state := p.lockKeys.Load()
	return state == lockKeysUnique, state != lockKeysUnknown
}

func (t *Transport) announceLockKeys(h http.Header) {
	ids := []string{hex(t.cfg.Local)}
	for id, p := range t.known.Load().peers {
		if p.lockKeys.Load() == lockKeysUnique {
			ids = append(ids, hex(id))
		}
	}
	h.Set(headerLockKeys, strings.Join(ids, ","))
}

// noteLockKeys records what p has announced. What a member says about itself overrides what others say about it.
func (p *peer) noteLockKeys(h http.Header) {
	list := h.Get(headerLockKeys)
	if list == "" {
		p.lockKeys.Store(lockKeysPlain)
		return
	}
	p.lockKeys.Store(lockKeysUnique)
	known := p.t.known.Load()
	for text := range strings.SplitSeq(list, ",") {
		id, err := strconv.ParseUint(text, 16, 64)
		if other := known.find(id); err == nil && other != nil {
			other.lockKeys.CompareAndSwap(lockKeysUnknown, lockKeysUnique)
		}
	}
}
