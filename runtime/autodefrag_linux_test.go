package runtime

import (
	"os"
	"testing"
)

func TestDefragmentationDuringAlarmNeedsOnlyTheReserve(t *testing.T) {
	const beyondAnyVolume = 1 << 58
	for name, c := range map[string]struct {
		reserve                int64
		guarded, alarmed, want bool
	}{
		"alarm":                        {reserve: 1, guarded: true, alarmed: true, want: true},
		"no alarm":                     {reserve: 1, guarded: true},
		"alarm, reserve is not free":   {reserve: beyondAnyVolume, guarded: true, alarmed: true},
		"alarm, volume is not guarded": {alarmed: true},
	} {
		m := unopenedMember(Config{
			DataDir: t.TempDir(), TrailBytes: 1, SegmentBytes: beyondAnyVolume,
			GuardVolumes: c.guarded, VolumeReserveBytes: c.reserve,
		})
		for _, dir := range []string{m.cfg.snapDir(), m.cfg.walDir()} {
			if err := os.MkdirAll(dir, 0o700); err != nil {
				t.Fatal(err)
			}
		}
		if err := m.checkDefragRoom(4096, c.alarmed); (err == nil) != c.want {
			t.Errorf("%s: got %v, want room: %t", name, err, c.want)
		}
	}
}
