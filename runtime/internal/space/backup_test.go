package space

import (
	"testing"

	"go.uber.org/zap"
)

func TestBackupLeavesTheReserveOfASharedVolume(t *testing.T) {
	s := New(Config{DatabaseDir: "database", LogDir: "log", ReserveBytes: 400 * mebibyte, Log: zap.NewNop()})
	devices := map[string]uint64{"database": 1, "log": 2, "beside the database": 1, "beside the log": 2, "elsewhere": 3}
	s.stat = func(dir string) (uint64, int64, error) { return devices[dir], 1000 * mebibyte, nil }
	for dir, shared := range map[string]bool{"beside the database": true, "beside the log": true, "elsewhere": false} {
		fits, exceeds := s.CheckReserveAt(dir, 600*mebibyte), s.CheckReserveAt(dir, 600*mebibyte+1)
		if fits != nil || (exceeds != nil) != shared {
			t.Errorf("%s: up to the reserve: %v; into it: %v", dir, fits, exceeds)
		}
	}
}

func TestBackupMustFitItsVolume(t *testing.T) {
	dir := t.TempDir()
	if _, free, err := stat(dir); err != nil || free == unlimited {
		t.Skip("the volume cannot be measured")
	}
	if small, huge := CheckFits(dir, 1), CheckFits(dir, unlimited); small != nil || huge == nil {
		t.Errorf("one byte: %v; an exbibyte: %v", small, huge)
	}
}
