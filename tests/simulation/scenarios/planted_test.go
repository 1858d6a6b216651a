package scenarios

import (
	"bytes"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"sluice/stages/wire"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/traffic"
)

// named are some of the troubles.
func named(names ...string) (list []trouble) {
	for _, x := range troubles {
		if slices.Contains(names, x.name) {
			list = append(list, x)
		}
	}
	if len(list) != len(names) {
		panic("simulation: no such trouble")
	}
	return list
}

// A simulation with a planted fault must fail: else nothing that it does not find means anything.
func TestPlantedFaultsAreFound(t *testing.T) {
	longtest.Only(t)
	for name, s := range map[string]scene{
		"disks that lie about syncs": {[]trouble{{"lies and a power failure", loseLies}}, nil},
		"reads without a barrier": {
			named("a partition", "the leader cut off"), func(_ *cluster, cfg *traffic.Config) { cfg.Stale = true },
		},
		"a value changed in one database": {[]trouble{{"a changed value", changeValue}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(5) {
				report, err := simulate(t, seed, s)
				if err == nil {
					err = report.Judge(time.Minute)
				}
				if err != nil {
					t.Logf("found with seed %d: %v", seed, err)
					return
				}
			}
			t.Error("not found by five simulations")
		})
	}
}

// loseLies has all disks promise what they do not keep, for a while, until the power fails.
func loseLies(c *cluster, rng *rand.Rand) {
	for _, m := range c.all() {
		m.disk.lie()
	}
	time.Sleep(2 * time.Second)
	for _, m := range c.all() {
		c.kill(m, false)
		m.disk.lose(rng)
	}
	c.up()
}

// changeValue changes the newest value in the database of one member while it is down.
func changeValue(c *cluster, _ *rand.Rand) {
	time.Sleep(2 * time.Second)
	m := c.all()[0]
	c.stop(m)
	db, err := bolt.Open(filepath.Join(m.cfg.DataDir, "member", "snap", "db"), 0o600, nil)
	if err != nil {
		c.fail("open the database: %w", err)
		return
	}
	err = db.Update(func(tx *bolt.Tx) error {
		// The record must stay well-formed, or the member refuses to start and no hash is compared.
		cursor := tx.Bucket([]byte("key")).Cursor()
		for key, record := cursor.Last(); key != nil; key, record = cursor.Prev() {
			var kv wire.KeyValue
			if kv.Decode(record) == nil && len(kv.Value) > 0 {
				kv.Value = append(bytes.Clone(kv.Value), 'X')
				return cursor.Bucket().Put(bytes.Clone(key), kv.Append(nil))
			}
		}
		return nil
	})
	if err != nil {
		c.fail("change the database: %w", err)
	}
	db.Close()
	c.start(m)
}
