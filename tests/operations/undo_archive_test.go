//go:build long

package operations

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

func (u undoTest) stopArchiving() {
	check(u, u.member.Stop())
	u.member.Extra = append(u.member.Extra, "--archive-url=")
	check(u, u.member.Start(u.Context()))
}

func TestHistoryReadsTimesAndUsersFromTheArchiveWithoutACluster(t *testing.T) {
	u, from := withArchive(t)
	enableAuth(t, u.member)
	u.client = connect(t, "app", u.member)
	u.awaitArchived(from, u.put("b/key", "old"))
	between := time.Now().Format(time.RFC3339Nano)
	u.put("b/other", "v")
	u.awaitArchived(from, u.deletePrefix("b/key"))
	u.member.Kill()

	row := regexp.MustCompile(`(?m)^\d+ \d{4}-\S+Z (\S+ \S+ \S+) `)
	const created, other, deleted = "app create b/key", "app create b/other", "app delete b/key"
	for args, want := range map[string][]string{
		"b/key":                            {created, deleted},
		"--prefix=b/ --since=1h":           {created, other, deleted},
		"--prefix=b/ --only-deleted":       {deleted},
		"--prefix=b/ --since=" + between:   {other, deleted},
		"--prefix=b/ --until=" + between:   {created},
		"--prefix=b/ --from-revision=5":    {deleted},
		"--prefix=b/ --from-revision=1000": nil,
		"--prefix=b/ --until=1h":           nil,
	} {
		out := u.run(0, "history", append(strings.Fields(args), from)...)
		var got []string
		for _, match := range row.FindAllStringSubmatch(out, -1) {
			got = append(got, match[1])
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("sluice history %s printed\n%swant %q", args, out, want)
		}
	}
}

func TestRevertToATimeAfterTheArchiveNeedsAnIdleCluster(t *testing.T) {
	u, from := withArchive(t)
	last := u.put("/a/key", "v")
	u.awaitArchived(from, last)
	args := []string{"--prefix=/a/", from, "--apply", "--to-time", time.Now().Format(time.RFC3339Nano)}
	u.wantText(u.run(0, "revert", args...), "Going back to revision "+last+", archived at 20", "Nothing to do")

	u.stopArchiving()
	u.put("/a/unarchived", "v")
	want := u.state()
	args[len(args)-1] = time.Now().Format(time.RFC3339Nano)
	u.wantText(u.run(1, "revert", args...), "the archive ends")
	u.wantState(want)
}

func TestUnchangedSinceFindsCompactedDeletionsInTheArchive(t *testing.T) {
	u, from := withArchive(t)
	target := u.fill("/a/", 2, 2, "old")
	preview := u.deletePrefix("/a/0000")
	u.deletePrefix("/a/0001")
	last := u.put("/first", "again")
	u.compact(last)
	u.awaitArchived(from, last)
	out := u.run(3, "revert", "--prefix=/a/", from, "--to-revision", target, "--unchanged-since", preview, "--apply")
	u.wantText(out, "Left /a/0001: it changed meanwhile")
	if strings.Contains(out, "compacted") {
		t.Errorf("the archive has all deletions, but the output warns:\n%s", out)
	}
	u.wantState(map[string]string{"/a/0000": "old", "/first": "again"})
}

func TestPreviewNamesTheRevisionOfATargetThatCanMove(t *testing.T) {
	u, from := withArchive(t)
	target := u.put("/a/key", "v")
	u.awaitArchived(from, target)
	between := time.Now().Format(time.RFC3339Nano)
	base := u.deletePrefix("/a/")
	u.awaitArchived(from, base)
	u.wantText(u.run(0, "revert", "--prefix=/a/", from, "--to-time", between),
		fmt.Sprintf("add --apply --unchanged-since %s, and replace --to-time with --to-revision %s", base, target))

	u.stopArchiving()
	last := u.put("/a/unarchived", "v")
	u.wantText(u.run(0, "revert", "--prefix=/a/", from),
		fmt.Sprintf("add --apply --unchanged-since %s --to-revision %s", last, base))
}

func TestAnArchiveThatLacksTheLastDeletionIsRefused(t *testing.T) {
	u, from := withArchive(t)
	const key = "/registry/namespaces/shop"
	u.put(key, `{"metadata":{"uid":"old"}}`)
	archived := u.deletePrefix(key)
	u.awaitArchived(from, archived)
	u.stopArchiving()
	created := u.put(key, `{"metadata":{"uid":"new"}}`)
	began := u.put(key, `{"metadata":{"uid":"new","deletionTimestamp":"2030-01-01T00:00:00Z"}}`)
	continued := u.put(key, `{"metadata":{"uid":"new","deletionTimestamp":"2030-01-01T00:00:00Z"},"spec":{}}`)
	u.deletePrefix(key)
	last := u.put("/first", "again")
	want := u.state()
	args := []string{"--namespace=shop", from, "--apply"}
	u.wantText(u.run(1, "revert", args...), "began at revision "+began, "leave out --from")
	u.compact(continued)
	u.wantText(u.run(1, "revert", args...), "created again at revision "+created)
	u.compact(last)
	u.wantText(u.run(0, "revert", "--namespace=shop", from),
		"the archive ends at revision "+archived+" and the cluster's history starts at revision "+last)
	u.wantState(want)
}

func TestRevertToARevisionOfTheArchiveGivesItsTimeOnlyInJSON(t *testing.T) {
	u, from := withArchive(t)
	target := u.put("/a/1", "old")
	u.awaitArchived(from, u.put("/a/1", "new"))
	args := []string{"--prefix=/a/", from, "--to-revision", target}
	u.wantText(u.run(0, "revert", append(args, "-o", "json")...), `"to_time":`)
	if out := u.run(0, "revert", args...); strings.Contains(out, "archived at") {
		t.Errorf("it prints a time that later revisions can share:\n%s", out)
	}
}
