//go:build integration || long

package archive

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice/runtime/backup/archive/format"
)

func TestLastingFailuresBesideAWorkingLogAreReported(t *testing.T) {
	for want, fails := range map[string]func(op, name string) bool{
		"cannot upload a base":     func(op, name string) bool { return op == "put" && strings.Contains(name, "/part/") },
		"cannot prune":             func(op, _ string) bool { return op == "delete" },
		"cannot check the archive": func(op, _ string) bool { return op == "list" },
	} {
		t.Run(want, func(t *testing.T) {
			withRig(t, Options{Keep: 20 * time.Second}, nil, func(t *testing.T, r *rig) {
				r.store.set(func(op, name string) error { return map[bool]error{true: errStore}[fails(op, name)] })
				r.write(70)
				if s := r.status(); !strings.Contains(s.Problem, want) || s.Lag != 0 ||
					(s.BaseError != "") != (want == "cannot upload a base") {
					t.Errorf("status %+v", s)
				}
				r.store.set(nil)
				r.write(40)
				if r.status().Problem != "" {
					t.Errorf("after the fault: %+v", r.status())
				}
			})
		})
	}
}

func TestVeryLargeEntryDoesNotBreakTheChain(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		r.put(segmentBytesMax + 1<<20)
		for range 9 {
			r.put(10)
		}
		r.write(2)
		if got := r.sound(1)[0]; got.Bases != 1 {
			t.Errorf("range %+v", got)
		}
	})
}

func TestOnePassPrunesOnlyAFewBases(t *testing.T) {
	withRig(t, Options{Keep: time.Hour}, nil, func(t *testing.T, r *rig) {
		for range 2 * prunedBasesMax {
			r.requestBase()
		}
		var deleted atomic.Int32
		r.store.set(func(op, name string) error {
			if op == "delete" && strings.Contains(name, "/base/") {
				deleted.Add(1)
			}
			return nil
		})
		for deleted.Load() == 0 {
			time.Sleep(10 * time.Second)
		}
		first := deleted.Load()
		time.Sleep(2 * surveyInterval)
		if first != prunedBasesMax || deleted.Load() != 2*prunedBasesMax {
			t.Errorf("deleted %d bases at first, and %d in all", first, deleted.Load())
		}
	})
}

func TestPartsWithoutABaseAreDeletedOnlyAfterADay(t *testing.T) {
	withRig(t, Options{Keep: time.Minute}, nil, func(t *testing.T, r *rig) {
		r.store.set(func(_, name string) error {
			if strings.HasSuffix(name, format.IdleDir) && r.status().Index != 0 {
				return errStore // a day of idle records would take many syncs
			}
			return nil
		})
		orphan := filepath.Join(filepath.Dir(r.objects(format.PartDir)[0]), format.PartName(format.UploadID(time.Time{}, 0), 0))
		must(t, os.WriteFile(orphan, nil, 0o600))
		time.Sleep(abandonedAfter - time.Hour)
		_, early := os.Stat(orphan)
		time.Sleep(3 * time.Hour)
		if _, late := os.Stat(orphan); early != nil || late == nil {
			t.Errorf("before a day: %v; after it: %v", early, late)
		}
		r.sound(1)
	})
}
