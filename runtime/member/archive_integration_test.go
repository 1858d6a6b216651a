//go:build integration || long

package member

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/runtime/backup/archive"
	"sluice/runtime/backup/archive/replay"
	"sluice/stages/wire"
)

func TestArchiveHasNoGapAcrossLeaderKills(t *testing.T) {
	smallSegments := func(cfg *Config) { cfg.SegmentBytes = 64 << 10 }
	inArchiveCluster(t, smallSegments, func(t *testing.T, c *cluster, s replay.Source) {
		var states []kvHash
		for round := range 3 {
			leader := c.leader()
			m := c.members[leader]
			for i := range 30 {
				put(t, m, fmt.Sprint("k", i%7), strings.Repeat(fmt.Sprint(round), 4000))
				time.Sleep(70 * time.Millisecond)
			}
			commit(t, m, &wire.Request{Compaction: &wire.CompactionRequest{Revision: hashOf(t, m).revision - 9}})
			put(t, m, "last", "before the kill")
			states = append(states, hashOf(t, m))
			c.kill(leader)
			c.leader()
			if round == 1 {
				time.Sleep(5 * time.Second)
			}
			c.start(leader)
			c.ready(leader)
		}
		time.Sleep(3 * time.Second)
		if got := uploaders(c); !slices.Equal(got, []int{c.leader()}) {
			t.Errorf("the uploaders are %v", got)
		}
		unbroken(t, s, states[2].revision)
		for _, state := range states {
			restoresTo(t, s, replay.Target{Revision: state.revision}, state)
		}
	})
}

func TestOtherLineOfChangesGetsItsOwnHistory(t *testing.T) {
	for name, next := range map[string]func(t *testing.T, cfg Config, earlierCopy string) Config{
		"a new cluster with the same ID": func(t *testing.T, cfg Config, _ string) Config {
			cfg.DataDir, cfg.StartEmpty = cfg.DataDir+"-new", true
			return cfg
		},
		"a restore": func(t *testing.T, cfg Config, _ string) Config {
			restored, _ := restoreArchive(t, sourceOf(cfg), replay.Target{Revision: 3})
			restored.Options = cfg.Options
			return restored
		},
		"a forced new cluster": func(_ *testing.T, cfg Config, _ string) Config {
			cfg.ForceNewCluster = true
			return cfg
		},
		"a rollback to older files": func(_ *testing.T, cfg Config, earlierCopy string) Config {
			cfg.DataDir = earlierCopy
			return cfg
		},
		"a rollback that has overtaken the archive": func(t *testing.T, cfg Config, earlierCopy string) Config {
			cfg.DataDir = earlierCopy
			offline := cfg
			offline.Archive = archive.Options{}
			writeAndStop(t, offline, "offline", 10)
			return cfg
		},
	} {
		t.Run(name, func(t *testing.T) {
			withArchive(t, func(t *testing.T, cfg Config) {
				writeAndStop(t, cfg, "common", 2)
				earlierCopy := cfg.DataDir + "-copy"
				expectErr(t, "copy", os.CopyFS(earlierCopy, os.DirFS(cfg.DataDir)), nil)
				states := []kvHash{writeAndStop(t, cfg, "old", 4)}
				source := sourceOf(cfg)
				old := histories(t, source, 1)[0]

				cfg = next(t, cfg, earlierCopy)
				writeAndStop(t, cfg, "new", 1)
				_, err := source.Rebuild(t.Context(), replay.Target{}, filepath.Join(t.TempDir(), "db"))
				behind := name != "a forced new cluster" && name != "a rollback that has overtaken the archive"
				if behind != (err != nil) || behind && !strings.Contains(err.Error(), "--history") {
					t.Errorf("without a choice of history: %v", err)
				}

				// Once all that is left of the new history is above the old one, it is the newest.
				cfg.ForceNewCluster, cfg.Archive.Keep = false, time.Second
				states = append(states, writeAndStop(t, cfg, "new", 6))
				newest, err := source.Rebuild(t.Context(), replay.Target{}, filepath.Join(t.TempDir(), "db"))
				if err != nil || newest.History == old.Name {
					t.Errorf("the newest history is %q: %v", newest.History, err)
				}
				for _, h := range histories(t, source, 2) {
					want := states[1]
					source.History = h.Name
					if h.Name == old.Name {
						want = states[0]
						if !slices.Equal(h.Ranges, old.Ranges) {
							t.Errorf("the old history has changed from %+v to %+v", old.Ranges, h.Ranges)
						}
					}
					restoresTo(t, source, replay.Target{}, want)
				}
			})
		})
	}
}
