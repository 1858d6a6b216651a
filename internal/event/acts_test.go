package event

import (
	"slices"
	"testing"
	"time"
)

func TestRepeatsAreCombinedAndKeepTheLargest(t *testing.T) {
	var log Log
	minute := time.Now().Truncate(time.Minute)
	for i := range 60 {
		e := Act(Deletion, "the user job", "deleted keys.")
		e.At, e.Keys = minute.Add(time.Duration(i)*time.Second), 100
		if i == 20 {
			e.Keys, e.Names, e.Command = 5000, " under /all/", "undo"
		}
		log.Add(e)
	}
	log.Add(Act(Deletion, "CN=other", "deleted keys."))
	got := log.Recent(time.Hour)
	if len(got) != separateMax+2 {
		t.Fatalf("got %+v", got)
	}
	const repeats = ". This is the largest of at least 55 such events in that minute."
	combined := got[separateMax].Merge(got[separateMax])
	if e := combined.ForReader(false); e.Text != "The user job deleted keys under /all/"+repeats || e.Command != "undo" {
		t.Errorf("root gets %+v", e)
	}
	if e := combined.ForReader(true); e.Text != "The user job deleted keys"+repeats || e.Command+e.Names != "" {
		t.Errorf("a monitor gets %+v", e)
	}
}

func TestMergePrefersTheReportThatNamesTheClient(t *testing.T) {
	seen := MemberChange(1, "m1", []string{"http://a:1"}, Removed, "")
	told := MemberChange(1, "m1", []string{"http://a:1"}, Removed, "CN=ops at 10.0.0.1")
	if seen.Key != told.Key || seen.Merge(told) != told || told.Merge(seen) != told || seen.Covers(told) {
		t.Errorf("%+v and %+v", seen, told)
	}
}

func TestLimitKeepsTheEventOfARareClient(t *testing.T) {
	rare := Act(Deletion, "CN=rare", "deleted keys.")
	events := append([]Event{rare}, slices.Repeat([]Event{Act(Deletion, "CN=job", "deleted keys.")}, 100)...)
	if got := Limit(events, 10); len(got) != 10 || got[0] != rare {
		t.Errorf("got %+v", got)
	}
}
