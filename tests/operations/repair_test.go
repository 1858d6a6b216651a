//go:build integration || long

package operations

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

const (
	repairedLine = `"repaired the database"`
	// soughtValue is in the middle of the oldest keys. No later write touches its page.
	soughtValue = "the value to damage"
)

// repairCluster is three members with --auto-repair, and the keys that they have acknowledged.
type repairCluster struct {
	*process.Cluster
	t    *testing.T
	keys map[string]string
}

func newRepairCluster(t *testing.T, flags ...string) *repairCluster {
	program := testkit.Sluice(t)
	c := &repairCluster{newCluster(t, program, program, program), t, map[string]string{}}
	for _, d := range c.Members {
		d.Extra = slices.Concat(d.Extra, []string{
			"--auto-repair", "--heartbeat-interval=30", "--election-timeout=300", "--snapshot-count=50",
		}, flags)
	}
	return c
}

// start starts the cluster and commits keys on several pages to each member's database. The history is compacted, so
// a member cannot tell by itself that a key is missing.
func (c *repairCluster) start() *repairCluster {
	t := c.t
	check(t, c.Start(t.Context()))
	client := connect(t, "", c.Members...)
	for i := range 60 {
		key, value := fmt.Sprint("old/", i), strings.Repeat("v", 400)
		if i == 30 {
			value += soughtValue
		}
		eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, key, value)) })
		c.keys[key] = value
	}
	eventually(t, func(ctx context.Context) error {
		put, err := client.Put(ctx, "k", "v")
		if err != nil {
			return err
		}
		return errOf(client.Compact(ctx, put.Header.Revision))
	})
	for _, d := range c.Members {
		eventually(t, func(context.Context) error {
			if !bytes.Contains(c.read(databaseOf(d)), []byte("finishedCompactRev")) {
				return errors.New("the compaction is not in the database file yet")
			}
			return nil
		})
	}
	return c
}

func databaseOf(d *process.Daemon) string    { return filepath.Join(d.Dir, "member/snap/db") }
func oldDatabaseOf(d *process.Daemon) string { return databaseOf(d) + ".before-repair" }

func (c *repairCluster) read(path string) []byte {
	c.t.Helper()
	data, err := os.ReadFile(path)
	check(c.t, err)
	return data
}

// pageDamage changes a leaf page that holds soughtValue.
type pageDamage func(page []byte)

func changeValue(page []byte) { page[bytes.Index(page, []byte(soughtValue))] = 'T' }
func zeroPage(page []byte)    { clear(page) }

// damage changes every page of d's database that holds soughtValue, free ones too. It writes in place, so d may be
// running.
func (c *repairCluster) damage(d *process.Daemon, change pageDamage) {
	c.t.Helper()
	f, err := os.OpenFile(databaseOf(d), os.O_WRONLY, 0)
	check(c.t, err)
	data, size := c.read(databaseOf(d)), os.Getpagesize()
	changed := 0
	for offset := 0; offset < len(data); offset += size {
		if page := data[offset : offset+size]; bytes.Contains(page, []byte(soughtValue)) {
			change(page)
			check(c.t, errOf(f.WriteAt(page, int64(offset))))
			changed++
		}
	}
	check(c.t, f.Close())
	if changed == 0 {
		c.t.Fatalf("%s does not hold the value", databaseOf(d))
	}
}

// awaitLog waits until d has logged text count times.
func (c *repairCluster) awaitLog(d *process.Daemon, text string, count int) {
	c.t.Helper()
	patiently.Log(c.t, d, text, count)
}

// write puts new keys through all members until stop is called.
func (c *repairCluster) write() (stop func()) {
	client := connect(c.t, "", c.Members...)
	ctx, cancel := context.WithCancel(c.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			key := fmt.Sprint("new/", n)
			attempt, done := context.WithTimeout(ctx, attemptTimeout)
			if errOf(client.Put(attempt, key, key)) == nil {
				c.keys[key] = key
			}
			done()
			time.Sleep(10 * time.Millisecond)
		}
	})
	stop = func() { cancel(); writer.Wait() }
	c.t.Cleanup(stop)
	return stop
}

// verify waits until every member serves every acknowledged key.
func (c *repairCluster) verify() {
	c.t.Helper()
	for _, d := range c.Members {
		client := connect(c.t, "", d)
		var all *clientv3.GetResponse
		eventually(c.t, func(ctx context.Context) (err error) {
			if all, err = client.Get(ctx, "", clientv3.WithPrefix()); err != nil {
				return fmt.Errorf("%w\n%s", err, d.Log())
			}
			return nil
		})
		stored := map[string]string{}
		for _, kv := range all.Kvs {
			stored[string(kv.Key)] = string(kv.Value)
		}
		for key, value := range c.keys {
			if stored[key] != value {
				c.t.Fatalf("%s has lost or changed %s", d.Name, key)
			}
		}
	}
}

// expectRefusedStart starts d and waits for it to exit with text in its log.
func (c *repairCluster) expectRefusedStart(d *process.Daemon, text string) {
	c.t.Helper()
	if err := d.Start(c.t.Context()); err == nil || !strings.Contains(d.Log(), text) || d.State().ExitCode() != 1 {
		c.t.Fatalf("got %v, want exit status 1 and %q", err, text)
	}
}

// peerRequest sends a request to one of d's peer endpoints, as a member of the given cluster.
func peerRequest(ctx context.Context, d *process.Daemon, cluster uint64, name, body string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, d.Peer+"/sluice/"+name, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	r.Header.Set("X-Etcd-Cluster-Id", fmt.Sprintf("%x", cluster))
	r.Header.Set("X-Server-Version", "3.7.0")
	r.Header.Set("X-Sluice-Version", "1")
	client := d.HTTP()
	defer client.CloseIdleConnections()
	response, err := client.Do(r)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(response.Body)
	return string(text), errors.Join(err, response.Body.Close())
}

func (c *repairCluster) expectResponse(d *process.Daemon, cluster uint64, name, body, want string) {
	c.t.Helper()
	eventually(c.t, func(ctx context.Context) error {
		got, err := peerRequest(ctx, d, cluster, name, body)
		if err == nil && !strings.Contains(got, want) {
			err = fmt.Errorf("%s responded %.200q to %s, want %q", d.Name, got, body, want)
		}
		return err
	})
}
