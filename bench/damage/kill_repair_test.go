//go:build linux && (amd64 || arm64)

package damage

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"sluice/runtime/longtest"
)

// TestKillAtEveryStepOfARepair kills a member before each file-changing system call of a repair, and restarts it. One
// cluster serves all steps, so each repair also begins with the log that the previous kill has left.
func TestKillAtEveryStepOfARepair(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	r := newKillRun(t, 3, 0)
	for _, d := range r.cluster.Members {
		d.Extra = append([]string{"--auto-repair"}, d.Extra...)
	}
	c := r.start()
	stride, kills := 9, 0
	if *full {
		stride = 1
	}
	for done := false; !done; kills++ {
		r.step += stride
		r.choose(r.cluster.Members[2])
		r.victim.Kill()
		database := filepath.Join(r.victim.Dir, "member/snap/db")
		damaged := bytes.Repeat([]byte(strconv.Itoa(r.step)), 1<<14)
		must(t, os.WriteFile(database, damaged, 0o600))
		r.fill(c, 2)

		r.arm()
		must(t, r.victim.Spawn())
		r.retry(func(context.Context) error {
			log := r.victim.Log()
			done = strings.Contains(log, `"repaired the database"`)
			if !done && !strings.Contains(log, killSwitchNotice) {
				return errors.New("neither repaired nor killed:\n" + log)
			}
			return nil
		})
		r.restart(nil)
		r.fill(c, 2)
		r.retry(r.check)
		old, err := os.ReadFile(database + ".before-repair")
		if err != nil || !bytes.Equal(old, damaged) {
			t.Fatalf("step %d: the old database was not kept: %v", r.step, err)
		}
		must(t, os.Remove(database+".before-repair"))
	}
	if t.Logf("%d kills", kills); kills < 2 {
		t.Error("the kill switch never fired")
	}
}
