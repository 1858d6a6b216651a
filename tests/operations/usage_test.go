//go:build long

package operations

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

// usageRow and usageReport are the JSON output of sluice usage.
type usageRow struct {
	Prefix       string `json:"prefix"`
	Keys         int64  `json:"keys"`
	LiveBytes    int64  `json:"live_bytes"`
	HistoryBytes int64  `json:"history_bytes"`
	RecentWrites int64  `json:"recent_writes"`
}

type usageReport struct {
	Revision      int64      `json:"revision"`
	RecentSeconds float64    `json:"recent_seconds"`
	Total         usageRow   `json:"total"`
	Rows          []usageRow `json:"rows"`
}

// stored describes the report without its recent writes.
func (r usageReport) stored() (text string) {
	for _, row := range append(r.Rows, r.Total) {
		text += fmt.Sprintf("%s %d %d %d\n", row.Prefix, row.Keys, row.LiveBytes, row.HistoryBytes)
	}
	return text
}

func usageOf(t *testing.T, args ...string) (report usageReport) {
	t.Helper()
	out, err := runSluice(t, append([]string{"usage", "-o", "json"}, args...)...)
	check(t, err)
	check(t, json.Unmarshal([]byte(out), &report))
	return report
}

// hostilePrefix would clear a terminal.
const hostilePrefix = "\x1b[2J\xff<b>/"

// fillForUsage writes a large prefix, a rewritten key, a deleted prefix and a binary one.
func fillForUsage(t *testing.T, c *clientv3.Client) (revision int64) {
	t.Helper()
	ctx, value := bounded(t), strings.Repeat("v", 1000)
	var large, gone []clientv3.Op
	for i := range 100 {
		large = append(large, clientv3.OpPut(fmt.Sprint("/app/large/", i), value))
		gone = append(gone, clientv3.OpPut(fmt.Sprint("/gone/", i), value[:100]))
	}
	check(t, errOf(c.Txn(ctx).Then(large...).Commit()))
	check(t, errOf(c.Txn(ctx).Then(gone...).Commit()))
	check(t, errOf(c.Delete(ctx, "/gone/", clientv3.WithPrefix())))
	for range 30 {
		check(t, errOf(c.Put(ctx, "/app/hot/key", value)))
	}
	return putRevision(t, c, hostilePrefix+"k")
}

// awaitApplied returns once d has applied everything that is committed.
func awaitApplied(t *testing.T, d *process.Daemon) {
	t.Helper()
	check(t, errOf(connect(t, "", d).Get(bounded(t), "any")))
}

// awaitWriteCounts returns once the members have begun to count recent writes.
func awaitWriteCounts(t *testing.T, members ...*process.Daemon) {
	t.Helper()
	for _, d := range members {
		wait.For(t, "a rate of writes", func() bool { return usageOf(t, "--endpoint", d.Client).RecentSeconds > 0 })
	}
}

func TestUsageCountsNoCatchUpAsRecentWrites(t *testing.T) {
	t.Parallel()
	program := testkit.Sluice(t)
	c := startCluster(t, program, program, program)
	client, absent := connect(t, "", c.Members[0]), c.Members[2]
	check(t, absent.Stop())
	revision := fillForUsage(t, client)
	startDaemon(t, absent)
	awaitWriteCounts(t, absent)
	got := usageOf(t, "--endpoint", absent.Client)
	if got.Revision != revision || got.Total.RecentWrites != 0 {
		t.Errorf("%d recent writes at revision %d, want none at %d", got.Total.RecentWrites, got.Revision, revision)
	}
}

func TestUsageListsPrefixesOfMembersAndSnapshots(t *testing.T) {
	program := testkit.Sluice(t)
	c := startCluster(t, program, program, program)
	awaitWriteCounts(t, c.Members...)
	client := connect(t, "", c.Members[0])
	revision := fillForUsage(t, client)

	first := usageOf(t, "--endpoint", c.Members[0].Client, "--depth", "2")
	app := usageOf(t, "--endpoint", c.Members[0].Client, "--prefix", "/app/", "--depth", "1").Rows
	if len(app) != 2 || app[0].Prefix != "/app/large/" || app[0].Keys != 100 || app[0].LiveBytes/1000 != 102 ||
		app[0].HistoryBytes != 0 || app[1].Keys != 1 || app[1].HistoryBytes/1000 != 29 || app[1].RecentWrites != 30 {
		t.Errorf("the rows of /app/ are %+v", app)
	}
	for _, d := range c.Members[1:] {
		awaitApplied(t, d)
		if got := usageOf(t, "--data-dir", d.Dir, "--depth", "2"); got.Total != first.Total {
			t.Errorf("%s has %+v, want %+v", d.Name, got.Total, first.Total)
		}
	}
	table, err := runSluice(t, "usage", "--endpoint", c.Members[1].Client)
	check(t, err)
	rows := regexp.MustCompile(`(?s)WRITES/s.* /app/\n.*   /app/large/\n.*\n` +
		` +0 +0 B .* /gone/\n.* "\\x1b\[2J\\xff<b>/"\n`)
	if !rows.MatchString(table) || strings.Contains(table, "\x1b") || strings.Contains(table, "\xff") {
		t.Errorf("the table is\n%q", table)
	}
	if got := usageOf(t, "--data-dir", c.Members[1].Dir, "--prefix", `"\x1b[2J\xff<b>/"`); got.Total.Keys != 1 {
		t.Errorf("a quoted prefix has %+v", got.Total)
	}

	snapshot := saveSnapshot(t, client)
	stored := usageOf(t, "--endpoint", c.Members[0].Client, "--prefix", "/app/", "--depth", "1").stored()
	got := usageOf(t, snapshot, "--prefix", "/app/", "--depth", "1")
	if got.stored() != stored || got.Revision != revision {
		t.Errorf("the snapshot has\n%swant\n%s", got.stored(), stored)
	}

	check(t, errOf(client.Compact(bounded(t), revision, clientv3.WithCompactPhysical())))
	for _, d := range c.Members { // without a further write
		eventually(t, func(context.Context) error {
			if got := usageOf(t, "--endpoint", d.Client).Total; got.HistoryBytes != 0 || got.Keys != 102 {
				return fmt.Errorf("after a compaction, %s has %+v", d.Name, got)
			}
			return nil
		})
	}
}

func TestUsageReadsSnapshotsOfEtcdAndRefusesOtherFiles(t *testing.T) {
	d := startCluster(t, need.Oracle(t).Etcd).Members[0]
	client := connect(t, "", d)
	fillForUsage(t, client)
	wantSluiceError(t, "may be etcd", "usage", "--endpoint", d.Client)
	database := filepath.Join(d.Dir, "member", "snap", "db")
	wantSluiceError(t, "in use by a running member", "usage", database)

	snapshot := saveSnapshot(t, client)
	check(t, os.Chmod(snapshot, 0o400))
	before, err := os.ReadFile(snapshot)
	check(t, err)
	got := usageOf(t, snapshot)
	if got.Total.Keys != 102 || got.Rows[0].Prefix != "/app/" || got.Rows[0].HistoryBytes/1000 != 29 {
		t.Errorf("etcd's snapshot has\n%s", got.stored())
	}
	if after, err := os.ReadFile(snapshot); err != nil || !bytes.Equal(before, after) {
		t.Errorf("the snapshot has changed: %v", err)
	}
	check(t, d.Stop())
	if stopped := usageOf(t, database); stopped.stored() != got.stored() {
		t.Errorf("the stopped member has\n%s", stopped.stored())
	}

	flipped := bytes.Replace(before, []byte("vvvv"), []byte("vvwv"), 1)
	for _, content := range [][]byte{flipped, before[:16384], nil, bytes.Repeat([]byte("text\n"), 9000)} {
		path := filepath.Join(t.TempDir(), "file")
		check(t, os.WriteFile(path, content, 0o600))
		wantSluiceError(t, "is damaged, or is not a snapshot", "usage", path)
	}
	wantSluiceError(t, "no such file", "usage", snapshot+".missing")
	wantSluiceError(t, "not a regular file", "usage", d.Dir)
	wantSluiceError(t, "either a file or --endpoint", "usage", snapshot, "--endpoint", d.Client)
	wantSluiceError(t, "must not be negative", "usage", snapshot, "--depth=-1")
}

func TestKeyNamesReachOnlyRootOnClientURLs(t *testing.T) {
	const secret = "payroll"
	program := testkit.Sluice(t)
	c := newCluster(t, program, program, program)
	d, metricsURL := c.Members[0], "http://"+need.Address(t)
	d.Extra = append(d.Extra, "--listen-metrics-urls="+metricsURL, "--admission-shares=prefix="+secret+"/:keys-max=1")
	check(t, c.Start(t.Context()))
	client := connect(t, "", d)
	putRevision(t, client, secret+"/1")
	wantQuotaError(t, errOf(client.Put(bounded(t), secret+"/2", "")), "keys-max=1")

	urls := []string{d.Client + "/metrics", d.Client + "/pipeline.json", c.Members[1].Client + "/pipeline.json"}
	for _, path := range []string{"/admin/usage", "/metrics", "/pipeline", "/pipeline.json", "/sluice/pipeline"} {
		urls = append(urls, metricsURL+path, d.Peer+path)
	}
	for _, url := range append(urls, d.Client+"/admin/usage") {
		request, err := http.NewRequestWithContext(bounded(t), http.MethodGet, url, nil)
		check(t, err)
		response, err := d.HTTP().Do(request)
		check(t, err)
		body, err := io.ReadAll(response.Body)
		check(t, errors.Join(err, response.Body.Close()))
		if shown := bytes.Contains(body, []byte(secret)); shown != (url == d.Client+"/admin/usage") {
			t.Errorf("%s shows the key name: %v", url, shown)
		}
	}

	enableAuth(t, d)
	wantSluiceError(t, "authentication is enabled", "usage", "--endpoint", d.Client)
	wantSluiceError(t, "permission denied", "usage", "--endpoint", d.Client, "--user", "app:"+password)
	for _, flags := range [][]string{{"--endpoint", d.Client, "--user", "root:" + password}, {"--data-dir", d.Dir}} {
		if got := usageOf(t, flags...); len(got.Rows) == 0 || got.Rows[0].Prefix != secret+"/" {
			t.Errorf("%v shows %+v", flags, got.Rows)
		}
	}
	// The error must not tell an existing key from a new one.
	for _, key := range []string{secret + "/1", secret + "/2"} {
		if _, err := connect(t, "app", d).Put(bounded(t), key, ""); !errors.Is(err, rpctypes.ErrPermissionDenied) {
			t.Errorf("a put of %s without permission: %v", key, err)
		}
	}
}

func TestNoSpaceLogNamesTheLargestPrefixes(t *testing.T) {
	program := testkit.Sluice(t)
	c := newCluster(t, program, program, program)
	d := c.Members[0]
	d.Extra = append(d.Extra, "--quota-backend-bytes=2000000")
	check(t, c.Start(t.Context()))
	client := connect(t, "", d)
	fillForUsage(t, client)
	var err error
	for i := 0; err == nil; i++ {
		_, err = client.Put(bounded(t), fmt.Sprint("/runaway/", i), strings.Repeat("v", 20_000))
	}
	if !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Fatal(err)
	}
	line := regexp.MustCompile(`raising alarm.*"largest-prefixes":\["/runaway/ keys=\d+ [^"]*",` +
		`"/app/ keys=101 [^"]*","/gone/ keys=0 `)
	eventually(t, func(context.Context) error {
		if log := d.Log(); !line.MatchString(log) {
			return fmt.Errorf("the log is\n%s", log)
		}
		return nil
	})
}
