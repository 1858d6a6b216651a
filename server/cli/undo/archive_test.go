package undo

import (
	"bytes"
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/replay"
	"sluice/server/cli/undo/kubernetes"
)

// chains is an archive in which the key "ns" is created and deleted.
type chains struct {
	ranges           [][2]int64 // the revisions of each base and of the end of its log
	created, deleted []int64
	replays          int
}

func (c *chains) Bases(context.Context) (bases []format.Point, _ error) {
	for _, r := range c.ranges {
		bases = append(bases, format.Point{Revision: r[0]})
	}
	return bases, nil
}

func (c *chains) Changes(
	_ context.Context, w replay.Window, visit func(replay.Change) bool,
) (covered []format.Range, _ error) {
	for _, r := range c.ranges {
		first, last := max(r[0]+1, w.FromRevision), min(r[1], w.ToRevision)
		if first > last {
			continue
		}
		c.replays++
		covered = append(covered, revisions(r[0], last))
		for revision := first; revision <= last; revision++ {
			kv := &mvccpb.KeyValue{Key: []byte("ns"), Value: []byte(`{"metadata":{"uid":"1"}}`), ModRevision: revision}
			event := &mvccpb.Event{Type: mvccpb.Event_DELETE, Kv: kv, PrevKv: kv}
			if slices.Contains(c.created, revision) {
				event = &mvccpb.Event{Kv: kv}
			} else if !slices.Contains(c.deleted, revision) {
				kv.Key = []byte("other")
			}
			visit(replay.Change{Event: event})
		}
	}
	return covered, nil
}

func revisions(first, last int64) (r format.Range) {
	r.First.Revision, r.Last.Revision = first, last
	return r
}

func TestTheLastDeletionIsSoughtFromTheNewestBaseBackwards(t *testing.T) {
	whole, broken := [][2]int64{{1, 10}, {10, 10}, {10, 20}, {20, 30}}, [][2]int64{{1, 10}, {10, 15}, {20, 30}}
	for name, c := range map[string]struct {
		archive    chains
		end, began int64
		replays    int
		gap        bool
	}{
		"in the newest log":       {chains{ranges: whole, deleted: []int64{5, 22, 25}}, 33, 25, 1, false},
		"at a base":               {chains{ranges: whole, deleted: []int64{5, 10}}, 33, 10, 3, false},
		"before a later creation": {chains{ranges: whole, deleted: []int64{5}, created: []int64{8}}, 7, 5, 1, false},
		"not archived yet":        {chains{ranges: whole, deleted: []int64{5}, created: []int64{15}}, 33, 0, 2, false},
		"never":                   {chains{ranges: whole}, 33, 0, 3, false},
		"after a gap":             {chains{ranges: broken, deleted: []int64{25}}, 33, 25, 1, false},
		"before a gap":            {chains{ranges: broken, deleted: []int64{5}}, 33, 0, 2, true},
	} {
		search := deletionSearch{key: []byte("ns"), end: c.end}
		err := search.inArchive(t.Context(), &c.archive)
		if search.phase != kubernetes.Begins {
			search.revision = 0
		}
		if err != nil || search.revision != c.began || c.archive.replays != c.replays || (search.gap != nil) != c.gap {
			t.Errorf("%s: got revision %d and gap %v after %d replays: %v",
				name, search.revision, search.gap, c.archive.replays, err)
		}
	}
}

func TestArchivedHistoryShowsEstimatedTimesAndGaps(t *testing.T) {
	for asJSON, want := range map[bool]string{
		false: "REVISION TIME USER CHANGE KEY VALUE\n2 ~2030-01-01T00:00:00.000000Z ana delete k -\n" +
			"The archive lacks the changes of revisions 8 to 9.\nNo further changes in the archive between revision 1 ",
		true: `{"revision":2,"change":"delete","key":"aw==","time":"2030-01-01T00:00:00Z","time_exact":false,` +
			`"user":"ana"}` + "\n" + `{"revision":8,"change":"gap","last_revision":9}`,
	} {
		var got bytes.Buffer
		out := newPrinter(&got, asJSON)
		out.event("delete", &mvccpb.KeyValue{Key: []byte("k"), ModRevision: 2},
			&origin{time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), false, "ana"})
		out.archiveEnd([]format.Range{revisions(1, 5), revisions(5, 7), revisions(9, 12)}, true)
		if err := out.flush(); err != nil {
			t.Fatal(err)
		}
		if text := regexp.MustCompile(" +").ReplaceAllString(got.String(), " "); !strings.HasPrefix(text, want) {
			t.Errorf("got\n%swant\n%s", text, want)
		}
	}
}
