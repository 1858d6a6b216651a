//go:build integration || long

package damage

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// The checks for damage must accept whatever other writers leave, including a compaction that a crash interrupted.
func TestHealthyDatabasesOfOtherWritersLoad(t *testing.T) {
	t.Run("etcd", func(t *testing.T) { loadAfterCrashes(t, need.Oracle(t).Etcd) })
	need.ForEachRelease(t, loadAfterCrashes)
}

func loadAfterCrashes(t *testing.T, program string) {
	d, c := startDaemon(t, program, "--heartbeat-interval=20", "--election-timeout=200",
		"--compaction-batch-limit=5", "--compaction-sleep-interval=2ms", "--backend-batch-interval=2ms")
	random, path := rand.New(rand.NewPCG(1, 1)), filepath.Join(tempDir(t), "db")
	rounds := 3
	if *full {
		rounds = 25
	}
	for range rounds {
		compactAt := 100 + random.IntN(50)
		for i := range 150 {
			response, err := c.Txn(t.Context()).Then(randomWrites(random)...).Commit()
			must(t, err)
			if i == compactAt {
				must(t, errorOf(c.Compact(t.Context(), response.Header.Revision-random.Int64N(40))))
			}
		}
		d.Kill()
		must(t, c.Close())
		must(t, errorOf(loadDatabase(path, usedPages(t, filepath.Join(d.Dir, databaseFile)))))
		must(t, d.Start(t.Context()))
		c = testkit.Connect(t, d)
	}
}

func randomWrites(random *rand.Rand) (ops []clientv3.Op) {
	for _, group := range random.Perm(8)[:1+random.IntN(3)] {
		prefix := fmt.Sprint(group, "/")
		op := clientv3.OpPut(fmt.Sprint(prefix, random.IntN(5)), strings.Repeat("v", random.IntN(1<<random.IntN(14))))
		if random.IntN(8) == 0 {
			op = clientv3.OpDelete(prefix, clientv3.WithPrefix())
		}
		ops = append(ops, op)
	}
	return ops
}
