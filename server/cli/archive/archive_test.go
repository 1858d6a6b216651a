package archive

import (
	"path/filepath"
	"strings"
	"testing"

	"sluice/server/cli/cmdline"
	"sluice/server/report"
)

func TestMistakesAreExplained(t *testing.T) {
	const exitFailed, exitUsage = 1, 2
	empty := t.TempDir()
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"list", "--help"}, 0, "--identity"},
		{nil, exitUsage, "expected list URL"},
		{[]string{"list"}, exitUsage, "expected list URL"},
		{[]string{"prune", empty}, exitUsage, "expected list URL"},
		{[]string{"list", empty, "--max-age", "1h"}, exitUsage, "unknown flag: --max-age"},
		{[]string{"verify", empty, "--since", "yesterday"}, exitUsage, "want a duration"},
		{[]string{"base", empty}, exitUsage, "not to the store"},
		{[]string{"base", "--data-dir", empty}, exitFailed, empty},
		{[]string{"list", empty}, exitFailed, "holds no archive"},
		{[]string{"verify", empty, "--timeline", "other"}, exitFailed, `no history "other"`},
		{[]string{"verify", empty, "--history", "other"}, exitFailed, `no history "other"`},
		{[]string{"verify", empty, "--identity", filepath.Join(empty, "key")}, exitFailed, "--identity"},
		{[]string{"list", "gs://bucket"}, exitFailed, "s3://bucket/prefix"},
	} {
		var out strings.Builder
		code, _ := cmdline.Run(t.Context(), Command(), c.args, nil, &out, &out)
		if code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%q: status %d and %q, want %d and %q", c.args, code, out.String(), c.code, c.want)
		}
	}
}

func TestBaseFailsOnlyIfNoMemberCanUploadIt(t *testing.T) {
	for name, c := range map[string]struct {
		members     []report.Archive
		done, fails bool
	}{
		"pruning fails":       {members: []report.Archive{{Uploading: true, Problem: "cannot prune"}}},
		"a follower refuses":  {members: []report.Archive{{BaseError: "no recipient"}, {}}},
		"all refuse":          {members: []report.Archive{{BaseError: "no recipient"}}, fails: true},
		"the uploader fails":  {members: []report.Archive{{}, {Uploading: true, BaseError: "denied"}}, fails: true},
		"another one has won": {members: []report.Archive{{BaseError: "denied"}, {BaseIndex: 9}}, done: true},
	} {
		var members []report.Member
		for _, a := range c.members {
			members = append(members, report.Member{Health: &report.MemberHealth{Archive: &a}})
		}
		if done, err := baseOutcome(members, 9); done != c.done || (err != nil) != c.fails {
			t.Errorf("%s: done %t, error %v", name, done, err)
		}
	}
}
