//go:build integration || long

package damage

import (
	"encoding/binary"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

func TestOtherProgramsContinueFromAStoredFreelist(t *testing.T) {
	t.Run("Sluice", func(t *testing.T) { continueFromFreelist(t, testkit.Sluice(t), "") })
	t.Run("etcd", func(t *testing.T) { continueFromFreelist(t, need.Oracle(t).Etcd, "") })
	t.Run("etcd 3.6", func(t *testing.T) { continueFromFreelist(t, need.Older(t, "3.6").Etcd, "3.6") })
	need.ForEachRelease(t, func(t *testing.T, program string) { continueFromFreelist(t, program, "") })
}

// continueFromFreelist stops Sluice with a large database, lets program reuse its free pages, and returns to Sluice.
// downgrade is the version that program needs, if that is an older one.
func continueFromFreelist(t *testing.T, program, downgrade string) {
	const keys = 40
	d, c := startDaemon(t, testkit.Sluice(t), "--heartbeat-interval=20", "--election-timeout=200")
	path := filepath.Join(d.Dir, databaseFile)
	value := func(i int) string { return strings.Repeat(string(rune('A'+i)), 1<<20) }
	put := func(from, to int) (revision int64) {
		for i := from; i < to; i++ {
			response, err := c.Put(t.Context(), fmt.Sprint(i), value(i))
			must(t, err)
			revision = response.Header.Revision
		}
		return revision
	}
	stop := func() {
		must(t, c.Close())
		must(t, d.Stop())
	}
	start := func(program string) {
		d.Program = program
		must(t, d.Start(t.Context()))
		c = testkit.Connect(t, d)
	}
	put(0, keys)
	must(t, errorOf(c.Compact(t.Context(), put(0, 8), clientv3.WithCompactPhysical())))
	if downgrade != "" {
		must(t, errorOf(c.Downgrade(t.Context(), clientv3.DowngradeEnable, downgrade)))
		wait.For(t, "the older storage version", func() bool {
			status, err := c.Status(t.Context(), d.Client)
			return err == nil && strings.HasPrefix(status.StorageVersion, downgrade)
		})
	}
	stop()
	if !checkPages(t, path) {
		t.Fatal("an orderly stop stored no freelist")
	}
	start(program)
	put(keys, keys+4)
	stop()
	checkPages(t, path)
	start(testkit.Sluice(t))
	for i := range keys + 4 {
		response, err := c.Get(t.Context(), fmt.Sprint(i))
		must(t, err)
		if len(response.Kvs) != 1 || string(response.Kvs[0].Value) != value(i) {
			t.Errorf("key %d is missing or has changed", i)
		}
	}
}

// checkPages has bbolt check that each page is either used or free. It reports whether the file stores its freelist.
func checkPages(t *testing.T, path string) (storesFreelist bool) {
	t.Helper()
	const freelistAt = 48 // in a meta page
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true, PreLoadFreelist: true})
	must(t, err)
	defer func() { must(t, db.Close()) }()
	data := usedPages(t, path)
	must(t, db.View(func(tx *bolt.Tx) error {
		for problem := range tx.Check() {
			t.Error(problem)
		}
		storesFreelist = binary.NativeEndian.Uint64(data[tx.ID()%2*db.Info().PageSize+freelistAt:]) != math.MaxUint64
		return nil
	}))
	return storesFreelist
}
