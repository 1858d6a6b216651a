package quota

import (
	"bytes"
	"slices"

	"sluice/server/features/quotas/usage"
	"sluice/stages/apply/mvcc"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// amount is a number of live keys and their size.
type amount struct{ keys, bytes int64 }

func (a amount) plus(o amount) amount  { return amount{a.keys + o.keys, a.bytes + o.bytes} }
func (a amount) minus(o amount) amount { return amount{a.keys - o.keys, a.bytes - o.bytes} }
func (a amount) max(o amount) amount   { return amount{max(a.keys, o.keys), max(a.bytes, o.bytes)} }

// span is the keys in [from, to). A nil to has no limit.
type span struct{ from, to []byte }

func prefixSpan(prefix string) span { return span{[]byte(prefix), usage.PrefixEnd(prefix)} }

func keySpan(key []byte) span { return span{key, append(slices.Clip(key), 0)} }

func deleteSpan(r *wire.DeleteRangeRequest) span {
	switch string(r.RangeEnd) {
	case "":
		return keySpan(r.Key)
	case "\x00":
		return span{from: r.Key}
	}
	return span{r.Key, r.RangeEnd}
}

func (s span) contains(key []byte) bool {
	return bytes.Compare(s.from, key) <= 0 && (s.to == nil || bytes.Compare(key, s.to) < 0)
}

func (s span) empty() bool { return !s.contains(s.from) }

func (s span) overlaps(o span) bool { return s.contains(o.from) || o.contains(s.from) }

func (s span) intersect(o span) span {
	if bytes.Compare(o.from, s.from) > 0 {
		s.from = o.from
	}
	if s.to == nil || o.to != nil && bytes.Compare(o.to, s.to) < 0 {
		s.to = o.to
	}
	return s
}

// live returns what the span holds in v.
func (s span) live(v *mvcc.View) (a amount) {
	if s.to == nil {
		s.to = []byte{0}
	}
	a.keys, a.bytes = v.Live(s.from, s.to)
	return a
}

// anyPut reports whether a put in any branch of op, at any depth, matches.
func anyPut(op wire.RequestOp, matches func(*wire.PutRequest) bool) bool {
	if op.Txn == nil {
		return op.Put != nil && matches(op.Put)
	}
	nested := func(op wire.RequestOp) bool { return anyPut(op, matches) }
	return slices.ContainsFunc(op.Txn.Success, nested) || slices.ContainsFunc(op.Txn.Failure, nested)
}

// growth is how much a write can add to a prefix.
type growth struct {
	gross amount // its puts that add something
	net   amount // minus what its other puts and its deletes free
}

// creditsMax bounds the deletes and shrinking puts that make room for one transaction. Each later operation is compared
// with all of them, and nested transactions can have over 100,000 operations.
const creditsMax = 1024

// growthOf returns the growth of op within prefix. Of a transaction it takes the larger branch, because the compares
// are decided only when it is applied. credited has the ranges in which earlier operations have made room, and the
// result adds those of op. No key is credited twice.
func growthOf(v *mvcc.View, prefix span, op wire.RequestOp, credited []span) (g growth, _ []span) {
	credit := func(s span, freed amount) {
		if freed != (amount{}) && len(credited) < creditsMax && !slices.ContainsFunc(credited, s.overlaps) {
			g.net, credited = g.net.minus(freed), append(credited, s)
		}
	}
	switch {
	case op.Put != nil && prefix.contains(op.Put.Key):
		var added amount
		added.keys, added.bytes = v.Growth(op.Put)
		key := keySpan(op.Put.Key)
		if slices.ContainsFunc(credited, key.overlaps) {
			added = added.plus(key.live(v))
		}
		g.gross = added.max(amount{})
		g.net = g.gross
		credit(key, g.gross.minus(added))
	case op.Delete != nil:
		if s := deleteSpan(op.Delete).intersect(prefix); !s.empty() {
			credit(s, s.live(v))
		}
	case op.Txn != nil:
		success, afterSuccess := branchGrowth(v, prefix, op.Txn.Success, credited)
		failure, afterFailure := branchGrowth(v, prefix, op.Txn.Failure, credited)
		g = growth{success.gross.max(failure.gross), success.net.max(failure.net)}
		if len(op.Txn.Compare) == 0 { // it always succeeds
			g = success
		}
		ofFailure := afterFailure[len(credited):]
		if len(ofFailure) > 0 && len(afterSuccess)+len(ofFailure) > creditsMax {
			ofFailure = []span{prefix}
		}
		credited = append(afterSuccess, ofFailure...)
	}
	return g, credited
}

func branchGrowth(v *mvcc.View, prefix span, ops []wire.RequestOp, credited []span) (sum growth, _ []span) {
	credited = slices.Clip(credited) // the other branch appends to it too
	for _, op := range ops {
		var g growth
		g, credited = growthOf(v, prefix, op, credited)
		sum = growth{sum.gross.plus(g.gross), sum.net.plus(g.net)}
	}
	return sum, credited
}

// excess describes a limit that a write would exceed.
type excess struct {
	gate        propose.Gate
	limit, used int64
}

// exceeds returns the limit of rule that adding to used would exceed, or nil. Adding nothing exceeds no limit.
func exceeds(rule *propose.Share, used, added amount) *excess {
	switch {
	case rule.KeysMax > 0 && added.keys > 0 && used.keys+added.keys > rule.KeysMax:
		return &excess{propose.GateShareKeysMax, rule.KeysMax, used.keys}
	case rule.BytesMax > 0 && added.bytes > 0 && used.bytes+added.bytes > rule.BytesMax:
		return &excess{propose.GateShareBytesMax, rule.BytesMax, used.bytes}
	}
	return nil
}

// decide returns the limit that a write exceeds even if no in-flight write takes effect. Otherwise it reports whether
// the write must wait for those. What a write frees counts only while none is in flight, since another could free the
// same keys.
func decide(rule *propose.Share, used, inFlight amount, g growth) (over *excess, wait bool) {
	if over := exceeds(rule, used, g.net); over != nil {
		return over, false
	}
	return nil, inFlight != amount{} && exceeds(rule, used.plus(inFlight), g.gross) != nil
}
