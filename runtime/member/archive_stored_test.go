//go:build integration || long

package member

import (
	"fmt"
	"path"
	"testing"

	"sluice/runtime/backup/archive/replay"
	"sluice/tests/testkit/bubble"
)

// The archives in testdata were written by Sluice 0.3.0 (v1) and 0.4.0, and the hashes are those of the clusters that
// wrote them. Every later release must restore them, so never write them again. Each has a base with keys and a user,
// and segments with a lease, a transaction, a compaction, a new member, users, roles and a login.
func TestStoredArchivesAreRestored(t *testing.T) {
	for name, hashes := range map[string][]kvHash{
		"v1/plain":        {{911290485, 5}, {2296726446, 6}},
		"v1/encrypted":    {{1658889461, 5}, {2910822153, 6}},
		"0.4.0/plain":     {{1397490234, 5}, {4153921498, 6}},
		"0.4.0/encrypted": {{1574727777, 5}, {2517997015, 6}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var source replay.Source
				source.URL = "testdata/archive-" + name
				if path.Base(name) == "encrypted" {
					source.IdentityFile = "testdata/archive-v1/key.txt"
				}
				histories(t, source, 1)
				restoresTo(t, source, replay.Target{Revision: 5}, hashes[0])

				cfg, _ := restoreArchive(t, source, replay.Target{})
				m := run(t, cfg)
				defer stop(t, m)
				view := m.View()
				defer view.Release()
				got := fmt.Sprint(hashOf(t, m), view.Leases.Len(), view.Auth.Enabled(), view.Auth.Users(), view.Auth.Roles())
				if want := fmt.Sprint(hashes[1]) + " 1 true [ana root] [reader]"; got != want {
					t.Errorf("got %s, want %s", got, want)
				}
			})
		})
	}
}
