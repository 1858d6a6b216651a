package space

import (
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
