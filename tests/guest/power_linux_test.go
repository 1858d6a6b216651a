//go:build integration || long

package guest

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// powerRig is one member on a volatile disk. Each boot checks the previous cut, and ends with the next.
type powerRig struct {
	fileSystem, flags string
	files             string
	disk              *volatileDisk

	machine      *machine
	diskStopped  <-chan struct{}
	cuts         int
	acknowledged []string // "KEY REVISION"
}

func newPowerRig(t *testing.T, fileSystem, flags string) *powerRig {
	files := filesDisk(t, map[string]string{"sluice": artifact(t, buildDir, "amd64/sluice")})
	return &powerRig{fileSystem: fileSystem, flags: flags, files: files, disk: newVolatileDisk(1 << 30)}
}

// keys returns the keys and revisions in the complete lines of load's output.
func keys(output string) (found []string) {
	for line := range strings.Lines(output) {
		if key, ok := strings.CutPrefix(line, "key "); ok && strings.HasSuffix(key, "\n") {
			found = append(found, strings.TrimSpace(key))
		}
	}
	return found
}

// powerOn starts the member, and returns the acknowledged writes that it lacks.
func (r *powerRig) powerOn(t *testing.T) (lost []string) {
	t.Helper()
	var drive []string
	drive, r.diskStopped = r.disk.attach(t)
	r.machine = boot(t, agentOnly, r.files, append(drive, "-m", "768")...)
	if r.cuts == 0 {
		r.machine.run(t, "mkfs."+r.fileSystem+" -q /dev/vdc")
	}
	stored := keys(r.machine.run(t, `
		mount -t `+r.fileSystem+` /dev/vdc /srv
		sluice --data-dir /srv/data --snapshot-count 100 `+r.flags+` >member.log 2>&1 &
		until (: </dev/tcp/127.0.0.1/2379) 2>/dev/null; do kill -0 $!; sleep 0.5; done
		load list &
		wait -n # also ends if the member does`))
	slices.Sort(stored)
	return slices.DeleteFunc(slices.Clone(r.acknowledged), func(key string) bool {
		_, found := slices.BinarySearch(stored, key)
		return found
	})
}

// load starts the writers, and returns while they are running.
func (r *powerRig) load(t *testing.T) {
	t.Helper()
	r.machine.start(t, fmt.Sprint("load write ", r.cuts))
	for range 50 + rand.N(200) {
		_, key := r.machine.readUntil(t, "key ")
		r.acknowledged = append(r.acknowledged, key)
	}
}

// stallFlush lets the guest run on while a flush hangs, so that a premature acknowledgement gets out.
func (r *powerRig) stallFlush(t *testing.T) {
	t.Helper()
	r.disk.stall.Store(true)
	select {
	case <-r.diskStopped:
		time.Sleep(time.Second)
	case <-time.After(hangTimeout):
		t.Fatal("the guest does not flush its disk")
	}
}

// cut kills the emulator, and returns how many sectors the disk has dropped.
func (r *powerRig) cut(t *testing.T, unitBytes int, probability float64) int {
	t.Helper()
	r.machine.emulator.Kill()
	<-r.diskStopped
	late, err := io.ReadAll(r.machine.output)
	must(t, err)
	r.acknowledged = append(r.acknowledged, keys(string(late))...)
	r.cuts++
	dropped, unflushed := r.disk.cut(unitBytes, probability)
	t.Logf("cut %d, after %d writes in all: dropped %d of %d unflushed sectors, in units of %d bytes",
		r.cuts, len(r.acknowledged), dropped, unflushed, unitBytes)
	return dropped
}

func forEachFileSystem(t *testing.T, test func(t *testing.T, fileSystem string)) {
	for _, fileSystem := range []string{"ext4", "xfs"} {
		t.Run(fileSystem, func(t *testing.T) {
			t.Parallel()
			test(t, fileSystem)
		})
	}
}

func TestPowerCutsLoseNoAcknowledgedWrite(t *testing.T) {
	t.Parallel()
	forEachFileSystem(t, func(t *testing.T, fileSystem string) {
		r, dropped := newPowerRig(t, fileSystem, ""), 0
		r.powerOn(t)
		for i := range 10 {
			r.load(t)
			r.stallFlush(t)
			dropped += r.cut(t, []int{4096, sectorBytes}[i%2], []float64{1, 0.5, 0.2}[i%3])
			if lost := r.powerOn(t); len(lost) > 0 {
				t.Fatalf("lost %d acknowledged writes: %q\n%s", len(lost), lost, r.machine.run(t, "diagnose"))
			}
		}
		if dropped == 0 {
			t.Error("no cut has dropped a sector")
		}
	})
}

// The control: it shows that the test above can fail.
func TestPowerCutLosesWritesWithoutSync(t *testing.T) {
	t.Parallel()
	forEachFileSystem(t, func(t *testing.T, fileSystem string) {
		r := newPowerRig(t, fileSystem, "--unsafe-no-fsync")
		r.powerOn(t)
		// The member must find a valid directory after the cut, without a part of the later writes.
		r.machine.run(t, "sysctl vm.dirty_writeback_centisecs=0; sync")
		r.load(t)
		r.cut(t, sectorBytes, 1)
		lost := r.powerOn(t)
		t.Logf("lost %d of %d acknowledged writes", len(lost), len(r.acknowledged))
		if len(lost) == 0 {
			t.Error("want lost writes")
		}
	})
}
