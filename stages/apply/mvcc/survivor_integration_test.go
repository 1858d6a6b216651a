//go:build integration || long

package mvcc

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"sluice/stages/wire"
)

func TestSkippingRecordsChangesNeitherTheHashNorTheDeletions(t *testing.T) {
	skipped := 0
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		skipping, skippingMem := emptyStore(t)
		reading, readingMem := emptyStore(t)
		reading.compactionsReadAll = true
		key := func() string { return fmt.Sprintf("k%03d", random.IntN(500)) }
		for round, compacted := 0, int64(0); round < 6; round++ {
			for range []int{400, 3, 30, 100}[random.IntN(min(round+1, 4))] {
				ops := []wire.RequestOp{putOp(key(), strings.Repeat("v", random.IntN(300)))}
				if k := key(); random.IntN(5) == 0 { // several changes of one key in a revision
					ops = append(ops, deleteOp(k, ""), putOp(k, "again"), deleteOp(key(), ""))
				}
				mustTxn(t, skipping, &wire.TxnRequest{Success: ops})
				mustTxn(t, reading, &wire.TxnRequest{Success: ops})
			}
			compacted = max(compacted+1, skipping.Revision()-random.Int64N(20))
			got, gotDeleted := compactInSteps(t, skipping, skippingMem, compacted, 1+random.IntN(20))
			want, wantDeleted := compactInSteps(t, reading, readingMem, compacted, 1000)
			if got.Hash() != want.Hash() || got.Disturbed() != want.Disturbed() || !slices.Equal(gotDeleted, wantDeleted) {
				t.Fatalf("seed %d, round %d: hash %x and %d deletions, want %x and %d",
					seed, round, got.Hash(), len(gotDeleted), want.Hash(), len(wantDeleted))
			}
			skipped += want.Scanned() - got.Scanned()
			if random.IntN(3) == 0 { // the index may lag behind the backend
				skipping.SweepIndex(random.IntN(3000))
			} else if random.IntN(3) == 0 {
				var err error
				if skipping, err = Load(skippingMem.snapshot(), skippingMem, Config{}, newLeases()); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	if skipped < 10_000 {
		t.Errorf("only %d records were skipped", skipped)
	}
}
