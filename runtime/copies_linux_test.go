package runtime

import (
	"os"
	"testing"
)

func TestRoomForEachKindOfCopy(t *testing.T) {
	const beyondAnyVolume = 1 << 58
	const none, free, taken = 0, 1, beyondAnyVolume // the reserve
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
		{taken, true, true, verdicts{true, false, true, false, true}},
		{taken, true, false, verdicts{true, false, false, false, false}},
		{taken, false, false, verdicts{true, false, true, false, true}},
	} {
		cfg := Config{DataDir: t.TempDir(), TrailBytes: 1, SegmentBytes: 1, GuardVolumes: c.reserve != none, VolumeReserveBytes: c.reserve}
		cfg.BackupDir = cfg.DataDir
		if !c.logRoom {
			cfg.SegmentBytes = beyondAnyVolume
		}
		if !c.shared {
			cfg.WALDir = "/proc"
		}
		m := unopenedMember(cfg)
		for _, dir := range []string{m.cfg.snapDir(), m.cfg.walDir()} {
			if err := os.MkdirAll(dir, 0o700); err != nil {
				t.Fatal(err)
			}
		}
		got := verdicts{
			copyLimit{m}.CheckCopy(4096) == nil, m.checkDefragRoom(4096, false) == nil, m.checkDefragRoom(4096, true) == nil,
			m.checkBackupRoom(4096) == nil, m.checkRepairRoom(4096) == nil,
		}
		if got != c.want {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
