//go:build integration || long

package member

import (
	"testing"
	"time"
)

func TestSlowDiskFailsProbesOnlyIfClientsAreBetterOffElsewhere(t *testing.T) {
	for name, test := range map[string]struct {
		members, slow int
		sync          time.Duration
		want          bool
	}{
		"one of three":           {3, 1, slowSync, true},
		"all":                    {3, 3, slowSync, false},
		"the only member":        {1, 1, slowSync, false},
		"all, requests time out": {3, 3, 8 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			inSlowCluster(t, test.members, true, func(t *testing.T, c *slowCluster) {
				for i := range test.slow {
					c.slow(i, test.sync)
				}
				defer c.write(c.members[c.leader()])()
				time.Sleep(3 * time.Second) // the members learn of each other's disks
				failed := false
				for range 200 {
					time.Sleep(50 * time.Millisecond)
					failed = failed || c.members[0].Stalled() != nil
				}
				if failed != test.want {
					t.Errorf("a probe failed: %t, want %t", failed, test.want)
				}
			})
		})
	}
}
