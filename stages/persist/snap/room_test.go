package snap

import (
	"bytes"
	"errors"
	"io"
	"syscall"
	"testing"
)

// Filling the volume with a copy that cannot fit would raise NOSPACE for the whole cluster at every attempt.
func TestDatabaseThatCannotFitIsRefusedBeforeItIsRead(t *testing.T) {
	d := Open(Config{Path: t.TempDir(), CheckRoom: func(bytes int64) error {
		if bytes > copyBytes {
			return syscall.ENOSPC
		}
		return nil
	}})
	large := bytes.NewReader(make([]byte, copyBytes+1))
	if n, err := d.SaveDB(1, large); !errors.Is(err, syscall.ENOSPC) || n != 0 || large.Len() != copyBytes+1 {
		t.Errorf("saved %d bytes and left %d unread: %v", n, large.Len(), err)
	}
	if n, err := d.SaveDB(2, io.NewSectionReader(large, 0, copyBytes)); err != nil || n != copyBytes {
		t.Errorf("a copy that fits: saved %d bytes: %v", n, err)
	}
}
