package join

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice/runtime/backup/archive/store"
	"sluice/runtime/backup/restorable"
)

func TestOnlyAPlaceThatMayHoldAStateStopsAFounder(t *testing.T) {
	dir := t.TempDir()
	file, loop := filepath.Join(dir, "file"), filepath.Join(dir, "loop")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(loop, loop); err != nil {
		t.Fatal(err)
	}
	for path, refused := range map[string]bool{
		t.TempDir(): false, filepath.Join(dir, "missing"): false, file: false, filepath.Join(file, "below"): false,
		loop: true,
	} {
		for _, places := range []restorable.Places{{BackupDir: path}, {Archive: store.Location{URL: path}}} {
			timeout := time.Minute
			if refused {
				timeout = 100 * time.Millisecond // the archive retries for several seconds
			}
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			err := CheckNothingSaved(ctx, "m1", places)
			cancel()
			if (err != nil) != refused || refused && !strings.Contains(err.Error(), "m1 cannot list its") {
				t.Errorf("%+v: %v", places, err)
			}
		}
	}
}
