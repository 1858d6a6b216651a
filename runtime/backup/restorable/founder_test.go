package restorable

import (
	"strings"
	"testing"

	"sluice/runtime/workers/announce"
	"sluice/stages/apply/members"
)

func member(id uint64, name string, status announce.Status) Member {
	return Member{Member: members.Member{ID: id, Name: name}, Status: status}
}

func TestPromotedStandbyIsNotTheFounder(t *testing.T) {
	all := []Member{
		member(1, "a", announce.Status{Role: announce.Standby}), member(2, "", announce.Status{}),
		member(3, "c", announce.Status{}), member(4, "b", announce.Status{Role: announce.Voter}),
	}
	if got := Founder(all).Name; got != "b" {
		t.Errorf("the founder is %q", got)
	}
}

func TestFounderReportsOnlySettingsThatWouldMakeItWait(t *testing.T) {
	usual := &announce.Founding{Restores: true, Latest: true, Archive: "a"}
	for name, row := range map[string]struct {
		founder, peer *announce.Founding
		setting       string
	}{
		"the same settings":         {usual, usual, ""},
		"an older peer":             {usual, nil, ""},
		"an older founder":          {nil, usual, ""},
		"only the founder restores": {usual, &announce.Founding{}, ""},
		"nobody has latest":         {&announce.Founding{}, &announce.Founding{Restores: true, SetsRoot: true}, ""},
		"only the peer restores":    {&announce.Founding{Archive: "a"}, usual, "--initial-restore"},
		"another archive":           {usual, &announce.Founding{Archive: "b"}, "--archive-url"},
		"only the peer has a root":  {usual, &announce.Founding{SetsRoot: true}, "--initial-root-password-file"},
	} {
		all := []Member{
			member(1, "m1", announce.Status{Founding: row.founder}), member(2, "m2", announce.Status{Founding: row.peer}),
		}
		got := CheckSettings(1, all)
		if (got == nil) != (row.setting == "") || got != nil && !strings.Contains(got[0].Text, "m2 in "+row.setting) {
			t.Errorf("%s: got %v, want %q", name, got, row.setting)
		}
		if got := CheckSettings(2, all); got != nil {
			t.Errorf("%s: the peer reports %v", name, got)
		}
	}
}
