package space

import (
	"testing"

	"go.uber.org/zap"
)

// fakeVolumes returns Volumes whose directories are on the given devices, each with 1000 MiB free.
func fakeVolumes(t *testing.T, cfg Config, devices map[string]uint64) *Volumes {
	t.Chdir(t.TempDir())
	cfg.DatabaseDir, cfg.LogDir, cfg.Log = "database", "log", zap.NewNop()
	s := New(cfg)
	s.stat = func(dir string) (uint64, int64, error) { return devices[dir], 1000 * mebibyte, nil }
	return s
}

func TestRoomForEachKindOfCopy(t *testing.T) {
	const none, free, taken = 0, 1, 2000 * mebibyte // the reserve
	type verdicts struct{ copy, defrag, alarmedDefrag, backup, repair bool }
	for _, c := range []struct {
		reserve         int64
		shared, logRoom bool
		want            verdicts
	}{
		{none, true, true, verdicts{true, true, true, true, true}},
		{none, true, false, verdicts{true, false, false, false, false}},
		{none, false, false, verdicts{true, true, true, true, true}},
		{free, true, true, verdicts{true, true, true, true, true}},
		{free, true, false, verdicts{true, false, true, false, false}},
		{free, false, false, verdicts{true, true, true, true, true}},
		{taken, true, true, verdicts{true, false, true, false, false}},
		{taken, true, false, verdicts{true, false, false, false, false}},
		{taken, false, false, verdicts{true, false, true, false, false}},
	} {
		cfg := Config{NoReserve: c.reserve == none, ReserveBytes: c.reserve, SegmentBytes: 249 * mebibyte}
		if !c.logRoom {
			cfg.SegmentBytes = 250 * mebibyte
		}
		devices := map[string]uint64{"database": 1, "backups": 1, "log": 2}
		if c.shared {
			devices["log"] = 1
		}
		s := fakeVolumes(t, cfg, devices)
		got := verdicts{
			s.CheckCopy(4096) == nil, s.CheckAutoDefrag(4096, false) == nil, s.CheckAutoDefrag(4096, true) == nil,
			s.CheckBackup("backups", 4096) == nil, s.CheckRepair(4096) == nil,
		}
		if got != c.want {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestBackupLeavesTheReserveOfASharedVolume(t *testing.T) {
	devices := map[string]uint64{"database": 1, "log": 2, "beside the database": 1, "beside the log": 2, "elsewhere": 3}
	s := fakeVolumes(t, Config{ReserveBytes: 400 * mebibyte}, devices)
	for dir, limit := range map[string]int64{"beside the database": 600, "beside the log": 600, "elsewhere": 1000} {
		fits, exceeds := s.CheckBackup(dir, limit*mebibyte), s.CheckBackup(dir, limit*mebibyte+1)
		if fits != nil || exceeds == nil {
			t.Errorf("%s: %d MiB: %v; one byte more: %v", dir, limit, fits, exceeds)
		}
	}
}

func TestAutomaticDefragmentationStopsAtTheReserve(t *testing.T) {
	s := fakeVolumes(t, Config{ReserveBytes: 400 * mebibyte}, nil)
	if s.CheckAutoDefrag(600*mebibyte, false) != nil || s.CheckAutoDefrag(600*mebibyte+1, false) == nil {
		t.Error("a copy must be allowed exactly as far as the reserve")
	}
}
