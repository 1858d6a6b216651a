package backend

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// The cache holds a third of the file, and evicts its oldest page.
func TestWalksOfAFileAboveTheCacheRarelyWaitAndReadNothingInVain(t *testing.T) {
	const nodes, page = 12 * walkWindowNodes, 4096
	for _, scattered := range []bool{false, true} {
		var order walkOrder
		for i := range int64(nodes) {
			order.add(i*page, page)
		}
		if scattered {
			rand.New(rand.NewPCG(1, 2)).Shuffle(nodes, func(i, j int) { order[i], order[j] = order[j], order[i] })
		}
		readAt, reads, requests, faults := map[int64]int{}, 0, 0, 0
		cached := func(e extent) bool { return readAt[e.offset] > max(reads-nodes/3, 0) }
		read := func(e extent) {
			for requests++; e.size > 0; e.offset, e.size = e.offset+page, e.size-page {
				reads++
				readAt[e.offset] = reads
			}
		}
		left := slices.Repeat(order, boltWalks)
		step := func() bool {
			if !cached(left[0]) {
				faults++
				read(left[0])
			}
			left = left[1:]
			return len(left) > 0
		}
		for order.lead(cached, read, step, nil); len(left) > 0; {
			step()
		}
		if faults != boltWalks*nodes/walkWindowNodes || reads != boltWalks*nodes || !scattered && requests != 2*faults {
			t.Errorf("scattered %t: %d faults, %d pages read, %d requests", scattered, faults, reads, requests)
		}
	}
}

func TestVerifyListsTheNodesOfTheRecordsInKeyOrder(t *testing.T) {
	l := logRequests(t, 3000, newPageBytes/4, 500)
	var order []extent
	l.tree.ListNodes(l.records, func(offset, size int64) { order = append(order, extent{offset, size}) })
	if err := l.tree.Verify(); err != nil {
		t.Fatal(err)
	}
	for c := l.records.Seek(nil); c.Key != nil; c.Next() {
		at := int64(address(c.Key) - address(l.data))
		i := slices.IndexFunc(order, func(e extent) bool { return e.offset <= at && at < e.offset+e.size })
		if i < 0 {
			t.Fatalf("the node of %x is missing or out of order", c.Key)
		}
		order = order[i:]
	}
	if len(order) != 1 {
		t.Errorf("%d nodes follow the last record", len(order)-1)
	}
}
