package space

import (
	"errors"
	"os"
	"testing"
)

func TestLogYieldsToTheReserveAndToACopyThatItPrevents(t *testing.T) {
	for name, c := range map[string]struct {
		reserve, database int64 // MiB; 1,000 are free, and the log has 100
		shared, want      bool
	}{
		"a copy fits easily":           {950, 500, true, false},
		"a copy barely fits":           {950, 975, true, true},
		"a copy fits without the log":  {950, 1050, true, true},
		"a copy would not fit anyway":  {950, 1500, true, false},
		"the log is on another volume": {950, 1050, false, false},
		"the reserve is near":          {990, 1500, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			devices := map[string]uint64{"database": 1, "log": 2}
			if c.shared {
				devices["log"] = 1
			}
			s := fakeVolumes(t, Config{ReserveBytes: c.reserve * mebibyte, SegmentBytes: 64 * mebibyte}, devices)
			for _, err := range []error{
				os.Mkdir("log", 0o700), os.WriteFile("log/segment", nil, 0o600), os.Truncate("log/segment", 100*mebibyte),
			} {
				if err != nil {
					t.Fatal(err)
				}
			}
			s.load = func() Load { return Load{Database: c.database * mebibyte} }
			s.read()
			if s.logMustYield.Load() != c.want {
				t.Errorf("the log must yield: %t, want %t", !c.want, c.want)
			}
		})
	}
}

func TestLogForOtherMembersLeavesTheReserveAndRoomForACopy(t *testing.T) {
	for name, c := range map[string]struct {
		database, want int64 // MiB; 1,000 are free, the reserve has 100, the log 100, and a segment 10
		logDevice      uint64
	}{
		"room for more than a snapshot": {100, 720, 1},
		"room for less than a transfer": {300, 620, 1},
		"the log's own files count":     {600, 320, 1},
		"the log must shrink":           {900, 20, 1},
		"no copy fits":                  {2000, 0, 1},
		"the log has its own volume":    {2000, 920, 2},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := Config{ReserveBytes: 100 * mebibyte, SegmentBytes: 10 * mebibyte}
			s := fakeVolumes(t, cfg, map[string]uint64{"database": 1, "log": c.logDevice})
			err := errors.Join(
				os.Mkdir("log", 0o700), os.WriteFile("log/segment", nil, 0o600),
				os.Truncate("log/segment", 100*mebibyte))
			if err != nil {
				t.Fatal(err)
			}
			s.load = func() Load { return Load{Database: c.database * mebibyte} }
			s.read()
			if got := s.retentionRoom.Load() / mebibyte; got != c.want {
				t.Errorf("the log may have %d MiB, want %d", got, c.want)
			}
		})
	}
}
