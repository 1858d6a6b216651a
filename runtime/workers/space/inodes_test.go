package space

import "testing"

func TestBackupLeavesInodesOnTheMembersVolumes(t *testing.T) {
	devices := map[string]uint64{"database": 1, "log": 2, "beside the database": 1, "beside the log": 2, "elsewhere": 3}
	s := fakeVolumes(t, Config{NoReserve: true}, devices)
	for _, c := range []struct {
		total, free uint64
		fits        bool
	}{
		{655_000, 1025, true}, {655_000, 1024, false}, {60, 31, true}, {60, 30, false}, {60, 1, false},
		{0, 0, true}, {0, 5, true}, {1000, 0, true}, // counts that are not reported
	} {
		s.inodes = func(string) (uint64, uint64) { return c.total, c.free }
		for _, dir := range []string{"beside the database", "beside the log"} {
			if err := s.CheckBackup(dir, 1); (err == nil) != c.fits {
				t.Errorf("%+v %s: %v", c, dir, err)
			}
		}
		if other, repair := s.CheckBackup("elsewhere", 1), s.CheckRepair(1); other != nil || repair != nil {
			t.Errorf("%+v: on another volume %v, and for a repair %v", c, other, repair)
		}
	}
}
