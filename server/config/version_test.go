package config

import (
	"runtime/debug"
	"testing"
)

func TestBuildIDNamesVersionAndCommit(t *testing.T) {
	const commit = "0123456789abcdef0123456789abcdef01234567"
	for _, c := range []struct{ name, module, commit, modified, suffix string }{
		{"clean clone", "sluice", commit, "false", "+0123456789ab"},
		{"uncommitted changes", "sluice", commit, "true", "+0123456789ab.dirty"},
		{"no commit recorded", "sluice", "", "true", ""},
		{"embedded in another program", "example.com/app", commit, "false", ""},
	} {
		info := &debug.BuildInfo{
			Main: debug.Module{Path: c.module},
			Settings: []debug.BuildSetting{
				{Key: "vcs.revision", Value: c.commit}, {Key: "vcs.modified", Value: c.modified},
			},
		}
		if got, want := buildID(info), "sluice-"+Own+c.suffix; got != want {
			t.Errorf("%s: got %q, want %q", c.name, got, want)
		}
	}
}
