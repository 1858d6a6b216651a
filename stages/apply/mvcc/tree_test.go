package mvcc

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/wire"
)

// checkTree verifies the tree's structure and every cached summary. It returns the depth.
func checkTree(t testing.TB, tr *tree) int {
	t.Helper()
	pages, depth := 0, 0
	var check func(n *node, level int) summary
	check = func(n *node, level int) (sum summary) {
		if len(n.items) == 0 || len(n.items) > nodeItemsMax {
			t.Fatalf("a node has %d items", len(n.items))
		}
		for _, it := range n.items {
			var part summary
			if it.child != nil {
				part = check(it.child, level+1)
				if it.low != it.child.items[0].low {
					t.Fatalf("the subtree at %q starts at %q", it.low, it.child.items[0].low)
				}
			} else {
				part = it.page.sum
				pages++
				depth = cmp.Or(depth, level)
				if level != depth {
					t.Fatalf("pages at the levels %d and %d", depth, level)
				}
			}
			sum = summary{sum.live + part.live, sum.bytes + part.bytes, max(sum.highest, part.highest)}
		}
		if cached := n.sum.Load(); cached != nil && *cached != sum {
			t.Fatalf("the subtree at %q caches %+v, want %+v", n.items[0].low, *cached, sum)
		}
		return sum
	}
	check(tr.root, 1)
	if pages != tr.Len() {
		t.Fatalf("%d pages, but Len is %d", pages, tr.Len())
	}
	return depth
}

// treeModel is a tree and the live keys of each of its pages, by low.
type treeModel struct {
	tree *tree
	live map[string]int64
}

// check compares lookups and walks of random ranges with the model.
func (m treeModel) check(t *testing.T, random *rand.Rand) {
	t.Helper()
	lows := slices.Sorted(maps.Keys(m.live))
	var got []string
	from := random.IntN(len(lows))
	m.tree.ascendFrom(lows[from], func(it item) bool { got = append(got, it.page.low); return true })
	if !slices.Equal(got, lows[from:]) {
		t.Fatalf("%d pages from %q, want %d", len(got), lows[from], len(lows)-from)
	}
	for range 20 {
		key := fmt.Sprintf("%04d", random.IntN(5000))
		i, _ := slices.BinarySearch(lows, key+"\x00")
		if low := m.tree.page([]byte(key)).low; low != lows[i-1] {
			t.Fatalf("key %s is in page %q, want %q", key, low, lows[i-1])
		}
		from, d := random.IntN(i), direction(random.IntN(2))
		var sum, want int64
		for _, low := range lows[from:i] {
			want += m.live[low]
		}
		m.tree.walk(span{from: []byte(lows[from]), to: []byte(key + "\x00")}, d,
			func(s *summary) bool { sum += s.live; return true },
			func(p part) bool { sum += p.page.sum.live; return true })
		if sum != want {
			t.Fatalf("pages %q to %s hold %d keys, want %d", lows[from], key, sum, want)
		}
	}
	checkTree(t, m.tree)
}

func TestTreeMatchesAMapWhileItGrowsAndShrinks(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	m := treeModel{newTree(), map[string]int64{"": 0}}
	m.tree.put(&page{})
	var clones []treeModel
	deepest := 0
	for round := range 60 {
		for range 1000 {
			low := fmt.Sprintf("%04d", random.IntN(5000))
			if _, ok := m.live[low]; round < 10 || random.IntN(1000) == 0 {
				m.live[low] = random.Int64N(64)
				m.tree.put(&page{low: low, sum: summary{live: m.live[low]}})
			} else if ok {
				delete(m.live, low)
				m.tree.remove(low)
			}
		}
		m.check(t, random)
		deepest = max(deepest, checkTree(t, m.tree))
		if round%3 == 0 {
			clones, m = append(clones, m), treeModel{m.tree.Clone(), maps.Clone(m.live)}
		}
	}
	for _, old := range clones {
		old.check(t, random)
	}
	if depth := checkTree(t, m.tree); deepest < 3 || depth > 2 {
		t.Errorf("the tree reached %d levels, and ends with %d for %d pages", deepest, depth, m.tree.Len())
	}
}

func numberedKey(i int) string { return fmt.Sprintf("k%06d", i) }

// numberedStore has n numbered keys, and a function that publishes it.
func numberedStore(t *testing.T, n int) (*Store, func() *View) {
	t.Helper()
	mem := newMemory()
	s, err := Load(mem.snapshot(), mem, Config{}, newLeases())
	if err != nil {
		t.Fatal(err)
	}
	for i := range n {
		mustPut(t, s, numberedKey(i), "v")
	}
	return s, func() *View { return s.Publish(mem.snapshot()) }
}

// hidePages makes the pages in most subtrees of the root unreachable once their summaries are cached, so that a read
// that looks at one panics.
func hidePages(t *testing.T, v *View) {
	t.Helper()
	items := v.tree.root.items
	if len(items) < 8 || items[0].child == nil {
		t.Fatalf("the root has only %d items", len(items))
	}
	for i := 1; i < len(items)-1; i++ {
		items[i].summary()
		for j := range items[i].child.items {
			items[i].child.items[j].page = nil
		}
	}
}

func TestReadsSkipSubtreesOfDeletedKeys(t *testing.T) {
	const n = 10_000
	s, publish := numberedStore(t, n+1)
	allButLast := &wire.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte(numberedKey(n))}
	if _, err := s.DeleteRange(allButLast); err != nil {
		t.Fatal(err)
	}
	v := publish()
	hidePages(t, v)
	r := &wire.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), Limit: 1}
	if got := rangeOf(t, v, r); got.Count != 1 || string(got.Kvs[0].Key) != numberedKey(n) || v.RangeBound(r) > 100 {
		t.Errorf("got %v within a bound of %d", got, v.RangeBound(r))
	}
}

func TestLimitedReadsOnlyLookAtTheEndsOfARange(t *testing.T) {
	const n = 10_000
	s, publish := numberedStore(t, n)
	mustPut(t, s, numberedKey(0), "changed")
	changed := s.Revision()
	for range 1000 {
		mustPut(t, s, "other", "v")
	}
	v := publish()
	hidePages(t, v)
	first := map[pb.RangeRequest_SortOrder]int{pb.RangeRequest_NONE: 0, pb.RangeRequest_DESCEND: n - 1}
	for order, want := range first {
		r := &wire.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), Limit: 1, SortOrder: int32(order)}
		got := rangeOf(t, v, r)
		if got.Count != n || !got.More || string(got.Kvs[0].Key) != numberedKey(want) || v.RangeBound(r) > 100 {
			t.Errorf("order %v: got %v within a bound of %d", order, got, v.RangeBound(r))
		}
	}
	events, all := 0, keyRanges{{[]byte("k"), []byte("l")}}.all
	done, err := v.HistoryOf(all, changed, v.Revision(), 200, func(*wire.Event) bool { events++; return true })
	if !done || err != nil || events != 1 {
		t.Errorf("the history has %d events, want 1; done %t, %v", events, done, err)
	}
}

func TestCountsFollowChangesInPlaceAndInCopies(t *testing.T) {
	const n = 4000
	s, publish := numberedStore(t, n)
	count := func(v *View) int64 {
		return rangeOf(t, v, &wire.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true}).Count
	}
	for i := range 40 {
		v, reclaimed := publish(), i%4 != 0
		if got := count(v); got != int64(n-i) {
			t.Fatalf("%d keys after %d deletions", got, i)
		}
		if reclaimed {
			s.Reclaim()
		}
		if _, err := s.DeleteRange(&wire.DeleteRangeRequest{Key: []byte(numberedKey(n/2 + i))}); err != nil {
			t.Fatal(err)
		}
		if !reclaimed && count(v) != int64(n-i) {
			t.Fatalf("deletion %d changed an older view", i)
		}
		checkTree(t, s.tree)
	}
}

func TestSelectionMatchesAStableSortAndStaysSmall(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 200 {
		s := selection{limit: random.Int64N(8), direction: direction(random.IntN(2))}
		var all []sortRow
		for i := range random.IntN(40) {
			all = append(all, sortRow{found: found{i: i}, number: random.Int64N(10)})
			s.add(all[i])
			if s.limit > 0 && int64(len(s.rows)) > 2*s.limit {
				t.Fatalf("%d rows for a limit of %d", len(s.rows), s.limit)
			}
		}
		s.sort()
		slices.SortStableFunc(all, s.compare)
		more := s.limit > 0 && int64(len(all)) > s.limit
		if more {
			all = all[:s.limit]
		}
		if s.more != more || !slices.EqualFunc(s.rows, all, func(a, b sortRow) bool { return a.i == b.i }) {
			t.Fatalf("limit %d: got %v, more %t; want %v, more %t", s.limit, s.rows, s.more, all, more)
		}
	}
}

// Len returns the number of pages.
func (t *tree) Len() (pages int) {
	t.Ascend(func(item) bool {
		pages++
		return true
	})
	return pages
}
