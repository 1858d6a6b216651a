package lineage

import (
	"maps"
	"strings"
	"testing"
)

type served = map[uint64]directoryID

func TestConflictsAreSymmetricAndSpareUnidentifiedDirectories(t *testing.T) {
	survivor := claim{Member: 1, Directory: 10, Served: served{1: 10, 2: 20, 4: unidentified}}
	for name, c := range map[string]struct {
		peer claim
		want bool
	}{
		"a known peer":                   {claim{Member: 2, Directory: 20, Served: served{1: 10, 2: 20}}, false},
		"a new member":                   {claim{Member: 3, Directory: 30}, false},
		"a peer that has lost its file":  {claim{Member: 2, Served: served{2: unidentified}}, false},
		"a witness of that loss":         {claim{Member: 3, Directory: 30, Served: served{2: unidentified}}, false},
		"a witness from before the loss": {claim{Member: 3, Directory: 30, Served: served{4: 40}}, false},
		"an emptied peer":                {claim{Member: 2, Directory: 21}, true},
		"an emptied upgraded peer":       {claim{Member: 4, Directory: 41}, true},
		"a stranger of a second cluster": {claim{Member: 3, Directory: 30, Served: served{2: 21, 3: 30}}, true},
	} {
		if survivor.conflicts(c.peer) != c.want || c.peer.conflicts(survivor) != c.want {
			t.Errorf("%s: want a conflict: %t", name, c.want)
		}
	}
}

func TestLearningKeepsKnownRecordsAndDropsRemovedMembers(t *testing.T) {
	c := claim{Member: 1, Directory: 10, Served: served{2: 20, 5: 50}}
	c.learn(served{1: 10, 2: unidentified, 3: 30, 6: 60}, func(id uint64) bool { return id >= 5 })
	if want := (served{2: 20, 3: 30}); !maps.Equal(c.Served, want) {
		t.Errorf("got %v, want %v", c.Served, want)
	}
}

func TestRecordsAreBounded(t *testing.T) {
	many := claim{Member: 1, Served: served{}}
	for id := range uint64(recordsMax + 1) {
		many.Served[id+2] = 1
	}
	c := claim{Member: 1, Served: served{}}
	c.learn(many.Served, func(uint64) bool { return false })
	if _, ok := decodeClaim(c.encode()); !ok || len(c.Served) != recordsMax {
		t.Errorf("learned %d records, which decode: %t", len(c.Served), ok)
	}
	for _, text := range []string{"", "{", "{}", strings.Repeat("[", 20000), many.encode()} {
		if _, ok := decodeClaim(text); ok {
			t.Errorf("accepted %.40q", text)
		}
	}
}
