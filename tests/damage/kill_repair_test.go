//go:build long && linux && (amd64 || arm64)

package damage

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestKillAtEveryStepOfARepair kills a member before each file-changing system call of a repair, and restarts it. One
// cluster serves all steps, so each repair also begins with the log that the previous kill has left.
func TestKillAtEveryStepOfARepair(t *testing.T) {
	t.Parallel()
	r := newKillRun(t, 3, 0)
	for _, d := range r.cluster.Members {
		d.Extra = slices.Concat(d.Extra,
			[]string{"--auto-repair", "--heartbeat-interval=50", "--election-timeout=500"})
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
		done = r.awaitRepairOrKill()
		r.restart(nil)
		r.fill(c, 2)
		r.retry(r.check)
		old, err := os.ReadFile(database + ".before-repair")
		if err != nil || !bytes.Equal(old, damaged) {
			t.Fatalf("step %d: the old database was not kept: %v", r.step, err)
		}
		must(t, os.Remove(database+".before-repair"))
	}
	t.Logf("%d kills", kills)
	if kills < 2 {
		t.Error("the kill switch never fired")
	}
}

// awaitRepairOrKill reports whether the repair ended before the kill switch fired. It waits longer than retry, because
// a repair needs a scrub pass as well as a quorum.
func (r *killRun) awaitRepairOrKill() (repaired bool) {
	for deadline := time.Now().Add(3 * time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		log := r.victim.Log()
		repaired = strings.Contains(log, `"repaired the database"`)
		if repaired || strings.Contains(log, killSwitchNotice) {
			return repaired
		}
	}
	r.t.Fatalf("neither repaired nor killed:\n%s", r.victim.Log())
	return false
}
