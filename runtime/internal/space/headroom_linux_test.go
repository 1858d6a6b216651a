package space

import (
	"strings"
	"testing"

	"go.uber.org/zap"
)

func TestBackgroundWritesLeaveFourLogSegments(t *testing.T) {
	dir := t.TempDir()
	_, free, err := stat(dir)
	if err != nil {
		t.Fatal(err)
	}
	// Other programs change the free space, so these cases are far from the limit.
	if err := CheckLogRoom(dir, dir, free/8, free/16); err != nil {
		t.Errorf("with ample room: %v", err)
	}
	err = CheckLogRoom(dir, dir, free/2, free/4)
	if err == nil || !strings.Contains(err.Error(), "four log segments") {
		t.Errorf("without room: %v", err)
	}
	if err := CheckLogRoom(dir, "/proc", free/2, free/4); err != nil {
		t.Errorf("with the log on another volume: %v", err)
	}
}

func TestRoutineCopyStopsAtTheReserve(t *testing.T) {
	dir := t.TempDir()
	volumes := New(Config{DatabaseDir: dir, LogDir: dir, ReserveBytes: testReserve, Log: zap.NewNop()})
	volumes.stat = func(string) (uint64, int64, error) { return 1, testReserve + mebibyte, nil }
	if volumes.CheckReserve(mebibyte) != nil || volumes.CheckReserve(mebibyte+1) == nil {
		t.Error("a copy must be allowed exactly as far as the reserve")
	}
}
