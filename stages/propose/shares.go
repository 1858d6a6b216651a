package propose

import (
	"slices"
	"sync/atomic"
	"time"

	"sluice/stages/wire"
)

// Share is a rule for the requests that clients send to the client lane: for those of one user, or for those that write
// below one prefix. A limit of 0 is none.
type Share struct {
	// User is whose requests they are, if OfUser is set; else Prefix is what the first key that they write begins with,
	// which is true of all keys where it is empty.
	OfUser bool
	User   string
	Prefix string
	// Weight makes all that it matches take turns as one client, with so many percent of what others get; 0: each takes
	// the turn of its client.
	Weight            int64
	RequestsPerSecond int64 // on average over a second
	BytesPerSecond    int64 // of encoded requests; one larger request passes when nothing has for a second
	WaitingMax        int64 // requests that wait for a result
	// ReadBytesPerSecond limits the responses to reads. The stage stores it for its caller to enforce.
	ReadBytesPerSecond int64
	// BytesMax and KeysMax are a quota on the live keys under Prefix. The stage stores them for its caller to enforce.
	BytesMax, KeysMax int64
	WarnOnly          bool // a write that exceeds the quota is reported, but not refused
}

// HasQuota reports whether the rule limits the size of its prefix.
func (s *Share) HasQuota() bool { return s.BytesMax > 0 || s.KeysMax > 0 }

// Regulates reports whether the rule has a weight or a limit on the rate of writes. Of such rules, only the first match
// applies.
func (s *Share) Regulates() bool {
	return s.Weight > 0 || s.RequestsPerSecond > 0 || s.BytesPerSecond > 0 || s.WaitingMax > 0
}

// Name is how the rule's requests are told apart from others.
func (s *Share) Name() string {
	if s.OfUser {
		return "user=" + s.User
	}
	return "prefix=" + s.Prefix
}

// ShareRoom is how many rules there may be: each request is compared with them.
const ShareRoom = 64

// Shares are rules in force, the first that matches a request decides about it. nil are none, and cost nothing. Make
// them with NewShares. They may be used by anybody.
type Shares struct {
	// Fixed at NewShares.
	list   []Share
	rules  []*share // without those that have only a quota or a limit on reads
	quotas bool
}

// share is a rule and what was used of it.
type share struct {
	Share
	name string
	used *usage
}

type usage struct {
	requests, bytes allowance
	waiting         atomic.Int64
}

// NewShares makes the rules of a list, in its order. What was used of those that before has for the same requests
// counts on; before may be nil.
func NewShares(list []Share, before *Shares) *Shares {
	if len(list) == 0 {
		return nil
	}
	s := &Shares{list: slices.Clone(list)}
	for _, x := range list {
		s.quotas = s.quotas || x.HasQuota()
		if !x.Regulates() && (x.HasQuota() || x.ReadBytesPerSecond > 0) {
			continue
		}
		rule := &share{Share: x, name: x.Name(), used: new(usage)}
		if before != nil {
			for _, old := range before.rules {
				if old.name == rule.name {
					rule.used = old.used
				}
			}
		}
		s.rules = append(s.rules, rule)
	}
	return s
}

// List is what they were made of.
func (s *Shares) List() []Share {
	if s == nil {
		return nil
	}
	return slices.Clone(s.list)
}

// HasQuota reports whether any rule has a quota.
func (s *Shares) HasQuota() bool { return s != nil && s.quotas }

// Turn says who takes turns for a request of a user that is about a key, and with which weight; from is the connection
// that it came on. Those without a rule take the turn of their user, or, where nobody has a name, of their connection.
func (s *Shares) Turn(user, from string, key []byte) (who string, weight int64) {
	if rule := s.match(user, from, key); rule != nil && rule.Weight > 0 {
		return rule.name, rule.Weight
	}
	return clientOf(user, from), 0
}

// match returns the first rule for a request, nil if there is none: what a member asks itself, which comes on no
// connection, has none.
func (s *Shares) match(user, from string, key []byte) *share {
	if s == nil || from == "" {
		return nil
	}
	for _, rule := range s.rules {
		if rule.OfUser {
			if rule.User == user {
				return rule
			}
		} else if key != nil && len(key) >= len(rule.Prefix) && string(key[:len(rule.Prefix)]) == rule.Prefix {
			return rule
		}
	}
	return nil
}

// keyOf is the first key that a request writes, nil if it writes none. Of a transaction it is that of the first branch
// that writes.
func keyOf(r *wire.Request) []byte {
	switch {
	case r.Put != nil:
		return present(r.Put.Key)
	case r.DeleteRange != nil:
		return present(r.DeleteRange.Key)
	case r.Txn != nil:
		return keyOfTxn(r.Txn)
	}
	return nil
}

func keyOfTxn(t *wire.TxnRequest) []byte {
	for _, branch := range [][]wire.RequestOp{t.Success, t.Failure} {
		for i := range branch {
			switch op := &branch[i]; {
			case op.Put != nil:
				return present(op.Put.Key)
			case op.Delete != nil:
				return present(op.Delete.Key)
			case op.Txn != nil:
				if key := keyOfTxn(op.Txn); key != nil {
					return key
				}
			}
		}
	}
	return nil
}

// present tells an empty key from none.
func present(key []byte) []byte {
	if key == nil {
		return []byte{}
	}
	return key
}

// take lets a request of size bytes through, or returns its refusal. What it lets through gives back its place with
// leave.
func (x *share) take(now int64, size int64) *Refused {
	u := x.used
	if n := u.waiting.Add(1); x.WaitingMax > 0 && n > x.WaitingMax {
		u.waiting.Add(-1)
		return x.refused(GateShareWaiting, x.WaitingMax, n-1, 0)
	}
	if wait := u.requests.spend(now, 1, x.RequestsPerSecond); wait > 0 {
		u.waiting.Add(-1)
		return x.refused(GateShareRequests, x.RequestsPerSecond, 0, wait)
	}
	if wait := u.bytes.spend(now, size, x.BytesPerSecond); wait > 0 {
		u.requests.refund(1, x.RequestsPerSecond)
		u.waiting.Add(-1)
		return x.refused(GateShareBytes, x.BytesPerSecond, size, wait)
	}
	return nil
}

func (x *share) leave() { x.used.waiting.Add(-1) }

func (x *share) refused(gate Gate, limit, value int64, wait time.Duration) *Refused {
	return &Refused{
		Gate: gate, Limit: limit, Value: value, Share: x.name, Retry: max(wait, retryMin), Reason: ErrTooManyRequests,
	}
}

// allowance lets so much through in a second, all of it at once if need be. It is a clock: when all that went through
// is paid for, at the rate.
type allowance struct{ paid atomic.Int64 }

// spend lets n through, at a rate of perSecond, 0 for any; or it says after which time it would.
func (a *allowance) spend(now, n, perSecond int64) (wait time.Duration) {
	if perSecond == 0 {
		return 0
	}
	for {
		was := a.paid.Load()
		paid := max(was, now)
		if ahead := paid - now - int64(time.Second); ahead >= 0 {
			return time.Duration(ahead) + 1
		}
		if a.paid.CompareAndSwap(was, paid+price(n, perSecond)) {
			return 0
		}
	}
}

// refund takes back what was spent.
func (a *allowance) refund(n, perSecond int64) {
	if perSecond != 0 {
		a.paid.Add(-price(n, perSecond))
	}
}

// price is the time that n takes at a rate.
func price(n, perSecond int64) int64 {
	return int64(float64(n) / float64(perSecond) * float64(time.Second))
}
