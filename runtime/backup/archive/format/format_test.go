package format

import (
	"encoding/hex"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func point(index uint64) Point {
	return Point{Position{index, 2, 0xa1}, int64(index), epoch.Add(time.Duration(index) * time.Second), 1}
}

func catalog(bases []uint64, segments ...Segment) *Catalog {
	baseNames, segmentNames := []string{"junk"}, []string{span(1, 99).Name() + ".1.tmp"}
	for _, index := range bases {
		baseNames = append(baseNames, Base{point(index), UploadID(epoch, 1)}.Name())
	}
	for _, s := range segments {
		segmentNames = append(segmentNames, s.Name())
	}
	return NewCatalog(baseNames, segmentNames)
}

func span(from, to uint64) Segment { return Segment{point(to), point(from).Position} }
func root(from, to uint64) Segment { return Segment{point(to), Base{Point: point(from)}.Root()} }

func TestChainsFollowTheirLinks(t *testing.T) {
	foreign, newer := span(20, 30), span(20, 30)
	foreign.From.Hash, newer.ApplyVersion = 0xb1, 2
	for name, c := range map[string]struct {
		catalog *Catalog
		want    string
	}{
		"a base alone":           {catalog([]uint64{10}), "10-10 "},
		"past a later base":      {catalog([]uint64{10, 25}, root(10, 20), span(20, 30)), "10-30 "},
		"two uploaders":          {catalog([]uint64{10}, root(10, 20), root(10, 15), span(15, 30)), "10-30 "},
		"a new chain":            {catalog([]uint64{10, 40}, root(10, 20), root(40, 50)), "10-20 40-50 "},
		"a lost segment":         {catalog([]uint64{10}, root(10, 20), span(30, 40), span(40, 50)), "10-20 hole 30 "},
		"lost before a base":     {catalog([]uint64{10, 35}, root(10, 20), span(30, 40)), "10-20 35-40 hole 30 "},
		"a lost newest base":     {catalog([]uint64{10}, root(30, 40)), "10-10 hole 30 "},
		"an abandoned base":      {catalog([]uint64{10, 60}, root(30, 40), span(40, 50)), "10-10 60-60 "},
		"an interrupted pruning": {catalog([]uint64{35}, span(20, 30), span(30, 40)), "35-40 "},
		"another log":            {catalog([]uint64{10}, root(10, 20), foreign), "10-20 "},
		"another apply version":  {catalog([]uint64{10}, root(10, 20), newer), "10-20 "},
	} {
		got := ""
		for _, r := range c.catalog.Ranges() {
			got += fmt.Sprintf("%d-%d ", r.First.Index, r.Last.Index)
		}
		for _, s := range c.catalog.Holes() {
			got += fmt.Sprintf("hole %d ", s.From.Index)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// Stored archives must stay readable, so this name and object never change.
const (
	storedName   = "00000000000000000011-2-c3299f929d466f7f-11-20300101T000011.000000Z-1-00000000000000000010-2-0"
	storedObject = "534c554943454152010028b52ffd000089000000020464617461ff0bc0f1bba7e9c2ae0334f03940"
)

func TestVersion1StaysReadable(t *testing.T) {
	s, ok := ParseSegment(storedName)
	object, _ := hex.DecodeString(storedObject)
	content, err := new(Decoder).Decode(storedName, object)
	if !ok || err != nil {
		t.Fatal(ok, err)
	}
	groups, err := s.Groups(content)
	if err != nil || len(groups) != 1 || groups[0].Revision != 11 || !groups[0].Time.Equal(s.Time) ||
		string(groups[0].Entries[0].Data) != "data" {
		t.Fatal(groups, err)
	}
	for i := range object {
		object[i] ^= 0x10
		if Intact(storedName, object) || Intact(storedName, object[:i]) {
			t.Errorf("damage at byte %d is not noticed", i)
		}
		object[i] ^= 0x10
	}
}

func FuzzGroups(f *testing.F) {
	e := wire.NewEntry(raftpb.EntryNormal, 2, 11, []byte("data"))
	s := Segment{Point{Position: PositionOf(e)}, Position{Index: 10}}
	content := AppendGroupEnd(AppendEntry(nil, e), 11, epoch)
	for i := range len(content) + 1 {
		f.Add(content[:i])
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		if groups, err := s.Groups(Content{Data: content}); err == nil && (len(groups) != 1 || len(groups[0].Entries) != 1) {
			t.Errorf("a segment of one entry decodes as %v", groups)
		}
	})
}
