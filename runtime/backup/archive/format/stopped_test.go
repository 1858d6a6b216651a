package format

import (
	"testing"
	"time"
)

func TestStopRecordsAreVoidOnceTheClusterHasRunAgain(t *testing.T) {
	var end Point
	end.Index, end.Revision = 10, 5
	records := []Idle{{Index: 10, Revision: 5, Time: time.Unix(100, 0), Member: 1, Voters: 1}}
	if _, stopped := Stopped(records, end); !stopped {
		t.Error("the only voter's stop does not count")
	}
	if _, stopped := Stopped(append(records, Idle{Index: 20, Revision: 9, Member: 1, Voters: 1}), end); stopped {
		t.Error("the stop counts although a later record shows changes that are not archived")
	}
	if _, stopped := Stopped(append(records, Idle{Index: 10, Revision: 5, Time: time.Unix(110, 0)}), end); stopped {
		t.Error("the stop counts although a quorum has run since")
	}
}
