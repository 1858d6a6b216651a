//go:build integration || long

package apply

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/wire"
)

// same puts value under each of ten keys, in requests of their own.
func same(value string) (rs []*pb.InternalRaftRequest) {
	for n := range 10 {
		rs = append(rs, put(fmt.Sprintf("same-%d", n), value))
	}
	return rs
}

// values are those of the ten keys in v, in the keys' order.
func values(t *testing.T, v *View) (all []string) {
	for n := range 10 {
		var kv wire.KeyValue
		b, ok := v.KV.Get(fmt.Appendf(nil, "same-%d", n), 0)
		if !ok {
			t.Fatalf("key %d is missing", n)
		}
		if err := kv.Decode(b); err != nil {
			t.Fatal(err)
		}
		all = append(all, string(kv.Value))
	}
	return all
}

// TestReadersOfReclaimedViews: readers who come now and then, while views are reclaimed, see all that was acknowledged
// before they came, some prefix of the log, and nothing that changes under their hands.
func TestReadersOfReclaimedViews(t *testing.T) {
	m := unread(t)
	m.do(same("0")...)
	const rounds = 40
	for round := 1; round <= rounds; round++ {
		reclaims := 0
		var readers sync.WaitGroup
		for n := range 2 * unreadMin {
			if n == unreadMin+round {
				at := m.index
				readers.Go(func() {
					v := m.stage.View()
					defer v.Release()
					first := values(t, v)
					if v.Index < at {
						t.Errorf("a view of index %d after %d was acknowledged", v.Index, at)
					}
					for i := 1; i < len(first); i++ { // keys are written in order: those behind may be one round behind
						if len(first[i]) > len(first[i-1]) || len(first[i-1]) > len(first[i])+1 {
							t.Errorf("values of no moment: lengths %d and %d", len(first[i-1]), len(first[i]))
						}
					}
					for range 10 {
						if again := values(t, v); fmt.Sprint(again) != fmt.Sprint(first) {
							t.Errorf("a view changed from %v to %v", first, again)
						}
					}
				})
			}
			m.do(same(strings.Repeat("x", n+1))...)
			if m.stage.views.unread >= unreadMin {
				reclaims++
			}
		}
		readers.Wait()
		if reclaims == 0 {
			t.Fatal("no view was reclaimed")
		}
		m.do(same("")...)
	}
	m.stop()
}
