package dbcheck

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPackedSnapshotIsNotCalledDamaged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "snapshot")
	for head, want := range map[string]string{
		"\x1f\x8b\x08": "gzip -d", "\x28\xb5\x2f\xfd": "zstd -d", "PK\x03\x04": "unzip", "\xfd7zXZ\x00": "xz -d",
		"BZh9": "bzip2 -d", "age-encryption.org/v1\n": "age --decrypt", strings.Repeat("n", 257) + "ustar": "tar -xf",
	} {
		content := make([]byte, 2*sectorBytes+trailerBytes) // the size of a file with a checksum
		copy(content, head)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := View(t.Context(), path, nil); err == nil || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), "damaged") {
			t.Errorf("%q gives %v", head, err)
		}
		// A member cannot start from it, so it must stay damage for doctor.
		_, err := Check(t.Context(), path, Options{})
		if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q as a member's database gives %v", head, err)
		}
	}
}
