package quota

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
)

// quotaPrefixes are nested. Generated keys are under both, under the outer one, or under neither.
var quotaPrefixes = []string{"a/", "a/b/"}

// generator makes the operations of one client, on keys that only this client writes.
type generator struct {
	*rand.Rand
	client int
	puts   int64 // made so far
}

func (g *generator) op(depth int) wire.RequestOp {
	dir := fmt.Sprint([]string{"a/", "a/b/", "c/"}[g.IntN(3)], g.client, "/")
	key := fmt.Sprint(dir, g.IntN(4))
	switch n := g.IntN(10); {
	case n < 6 || n > 7 && depth == 0:
		g.puts++
		return put(key, g.IntN(300))
	case n == 6:
		return del(key, "")
	case n == 7:
		return del(key, dir+"9")
	}
	t := &wire.TxnRequest{}
	if g.IntN(2) == 0 {
		t.Compare = []wire.Compare{{Key: []byte(key)}} // the key does not exist
	}
	for range g.IntN(6) {
		branch := []*[]wire.RequestOp{&t.Success, &t.Success, &t.Failure}[g.IntN(3)]
		*branch = append(*branch, g.op(depth-1))
	}
	return wire.RequestOp{Txn: t}
}

// tuneAtRandom gives m new limits, which may be below the usage, and returns them by prefix.
func tuneAtRandom(r *rand.Rand, m *member) map[string]amount {
	limits, text := map[string]amount{}, ""
	for _, prefix := range quotaPrefixes {
		limits[prefix] = amount{1 + r.Int64N(12), 1 + r.Int64N(2500)}
		text += fmt.Sprintf("prefix=%s:keys-max=%d,bytes-max=%d;", prefix, limits[prefix].keys, limits[prefix].bytes)
	}
	m.tune(text)
	return limits
}

// revisionBytes is how much the revision numbers in a record can grow between its admission and its write.
const revisionBytes = 3

func TestGeneratedWritesStayWithinQuotasAndLeaveNoReservation(t *testing.T) {
	for seed := range uint64(30) {
		bubble.Test(t, func(t *testing.T) {
			r, c := rand.New(rand.NewPCG(seed, 0)), newCluster(t, 2*time.Millisecond)
			m := c.member("")
			for step := range 60 {
				bounds := tuneAtRandom(r, m)
				for prefix, limit := range bounds {
					bounds[prefix] = limit.max(c.used(prefix))
				}
				puts := writeConcurrently(t, r, m)
				for _, rule := range m.Guard.rules() {
					used, bound := c.used(rule.Prefix), bounds[rule.Prefix].plus(amount{bytes: puts * revisionBytes})
					if used.max(bound) != bound {
						t.Fatalf("seed %d, step %d: %s holds %+v, want at most %+v", seed, step, rule.Prefix, used, bound)
					}
					if a := rule.account; a.reserved != a.released {
						t.Fatalf("seed %d, step %d: %s has %+v reserved", seed, step, rule.Prefix, a.reserved.minus(a.released))
					}
				}
			}
		})
	}
}

// writeConcurrently has a few clients send one operation each. Some cancel theirs. It returns the number of puts.
func writeConcurrently(t *testing.T, r *rand.Rand, m *member) (puts int64) {
	t.Helper()
	var clients sync.WaitGroup
	defer clients.Wait()
	for client := range 1 + r.IntN(6) {
		g := generator{Rand: r, client: client}
		op, timeout := g.op(2), time.Duration(r.IntN(12))*time.Millisecond
		puts += g.puts
		clients.Go(func() {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			defer time.AfterFunc(timeout, cancel).Stop()
			err := m.write(ctx, op)
			refused := errors.Is(err, propose.ErrPrefixQuota) && g.puts > 0
			if err != nil && !refused && !errors.Is(err, propose.ErrCanceled) && !errors.Is(err, context.Canceled) {
				t.Errorf("an operation with %d puts: %v", g.puts, err)
			}
		})
	}
	return puts
}

func TestAGeneratedPutIsRefusedOnlyIfItWouldExceedAQuota(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		g, c := generator{Rand: rand.New(rand.NewPCG(1, 2))}, newCluster(t, 0)
		m, free, refused := c.member(""), c.member(""), 0
		for step := range 2000 {
			limits, op, before := tuneAtRandom(g.Rand, m), g.op(0), map[string]amount{}
			for prefix := range limits {
				before[prefix] = c.used(prefix)
			}
			if m.admits(op) {
				continue
			}
			refused++
			free.admits(op) // shows what the put would have done
			exceeded := false
			for prefix, limit := range limits {
				bound := limit.max(before[prefix])
				exceeded = exceeded || c.used(prefix).max(bound) != bound
			}
			if !exceeded {
				t.Fatalf("step %d: %+v was refused at %+v under %+v", step, op.Put, before, limits)
			}
		}
		if refused < 100 {
			t.Errorf("only %d puts were refused", refused)
		}
	})
}
