package archive

import (
	"path/filepath"
	"testing"
	"time"

	"sluice/runtime/backup/archive/format"
)

// anotherBase returns a writer for a base that the stage knows nothing of.
func (r *rig) anotherBase(partBytes int) *baseWriter {
	history := filepath.Base(filepath.Dir(filepath.Dir(r.objects(format.BaseDir)[0])))
	return r.stage.newBaseWriter(r.t.Context(), history, partBytes)
}

func TestOnlyALargeBaseWaitsOutAnOutageOfTheStore(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		for parts, survives := range map[int]bool{10: false, 5000: true} {
			w, until := r.anotherBase(0), time.Now().Add(2*time.Minute)
			w.manifest.Parts = parts
			r.store.set(func(_, name string) error {
				if name == w.partName(parts) && time.Now().Before(until) {
					return errStore
				}
				return nil
			})
			must(t, w.encoder.Begin())
			if err := w.flush(); (err == nil) != survives {
				t.Errorf("after %d parts, the upload gives %v", parts, err)
			}
		}
	})
}

func TestPartsGrowAgainAfterSlowUploads(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		const partBytes = 4 * objectBytesMin
		r.put(20 * partBytes)
		w := r.anotherBase(partBytes)
		r.store.set(func(op, name string) error {
			if op == "put" && (name == w.partName(1) || name == w.partName(2)) {
				time.Sleep(slowUpload)
			}
			return nil
		})
		must(t, w.uploadParts(func(format.Position) {}))
		if !w.slow || w.size != partBytes || w.manifest.Parts > 45 {
			t.Errorf("slow: %t; %d parts, in the end of %d bytes", w.slow, w.manifest.Parts, w.size)
		}
	})
}

func TestLargeBaseGivesUpOnASilentStoreWhileItsDatabaseIsPinned(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		w, began := r.anotherBase(0), time.Now()
		w.manifest.Parts = 5000
		r.store.set(func(_, name string) error {
			if name != w.partName(5000) {
				return nil
			}
			time.Sleep(30 * time.Second)
			return errStore
		})
		must(t, w.encoder.Begin())
		if err := w.flush(); err == nil || time.Since(began) >= partTimeout {
			t.Errorf("after %v, the upload gives %v", time.Since(began), err)
		}
	})
}
