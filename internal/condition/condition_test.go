package condition

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func texts(list []Condition) (out []string) {
	for _, c := range list {
		out = append(out, c.Text)
	}
	return out
}

func TestASourceReplacesAndClearsOnlyItsOwnConditions(t *testing.T) {
	var s Set
	s.Report("a", Backup.Warn("first"))
	s.Report("a", Backup.Warn("second"))
	probed := []Condition{Backup.Bad("probed")}
	s.Probe("b", func() []Condition { return probed })
	if got := texts(s.List()); !slices.Equal(got, []string{"second", "probed"}) {
		t.Error(got)
	}
	s.Clear("a")
	if got := texts(s.List()); !slices.Equal(got, []string{"probed"}) {
		t.Error(got)
	}
	probed = nil
	if got := s.List(); len(got) > 0 {
		t.Error(got)
	}
}

func TestAListIsBoundedAndKeepsTheMostSerious(t *testing.T) {
	var s Set
	many := slices.Repeat([]Condition{Slow.Warn("%s", strings.Repeat("é", textBytesMax))}, 100)
	s.Report("a", append(many, Fenced.Bad("last"))...)
	if got := s.List(); len(got) != perSourceMax || got[0].Text != "last" || len(got[1].Text) > textBytesMax+3 {
		t.Error(got)
	}
}

func TestKeyNamesAreNeverEncoded(t *testing.T) {
	c := About("a1", "m1", Mismatch.Bad("{member} has a damaged value.").Private("Its key is %q.", "secret"))[0]
	encoded, err := json.Marshal(c)
	want := `{"level":"bad","kind":"mismatch","member":"a1","text":"m1 has a damaged value.",` +
		`"runbook":"docs/runbooks.md#a-mismatch-without-a-majority"}`
	if err != nil || string(encoded) != want {
		t.Errorf("%s, %v", encoded, err)
	}
	if got := c.Reveal().Text; got != `m1 has a damaged value. Its key is "secret".` {
		t.Error(got)
	}
}

func TestUnknownKindsEndTheirLevel(t *testing.T) {
	list := []Condition{Kind("new").Warn("4"), Slow.Warn("3"), Kind("new").Bad("2"), NoLeader.Bad("1")}
	Sort(list)
	if got := texts(list); !slices.IsSorted(got) {
		t.Error(got)
	}
}
