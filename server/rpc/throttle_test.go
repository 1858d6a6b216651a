package rpc

import (
	"testing"

	"sluice/stages/wire"
)

func TestRuleCountsOnlyThePartOfARangeWithItsPrefix(t *testing.T) {
	type span [2]string
	for asked, want := range map[span]span{
		{"/b/k", ""}: {"/b/k", ""}, {"/b/", "/b0"}: {"/b/", "/b0"}, {"/", "0"}: {"/b/", "/b0"},
		{"\x00", "\x00"}: {"/b/", "/b0"}, {"/a", "/b/k"}: {"/b/", "/b/k"}, {"/b/k", "\x00"}: {"/b/k", "/b0"},
		{"/a", ""}: {}, {"/a", "/b/"}: {}, {"/b0", "\x00"}: {}, {"/b", ""}: {}, {"/c", "/d"}: {},
	} {
		var got span
		r := &wire.RangeRequest{Key: []byte(asked[0]), RangeEnd: []byte(asked[1])}
		if part := partWithPrefix(r, []byte("/b/")); part != nil {
			got = span{string(part.Key), string(part.RangeEnd)}
		}
		if got != want || partWithPrefix(r, nil) != r {
			t.Errorf("%q: got %q, want %q", asked, got, want)
		}
	}
}
