package space

import (
	"cmp"
	"fmt"
)

// logSegmentsMin is the number of log segments that background work leaves room for.
const logSegmentsMin = 4

// CheckLogRoom returns an error if writing that many bytes to dir would leave the log in logDir less than four
// segments of space. It returns nil if the directories are on different volumes or cannot be measured.
func CheckLogRoom(dir, logDir string, bytes, segmentBytes int64) error {
	device, free, err := stat(dir)
	logDevice, _, logErr := stat(logDir)
	if cmp.Or(err, logErr) != nil || device != logDevice {
		return nil
	}
	return checkHeadroom(free, bytes, logSegmentsMin*segmentBytes, "four log segments")
}

// CheckReserve returns an error if that many bytes beside the database would raise the alarm.
func (s *Volumes) CheckReserve(bytes int64) error {
	r := s.read()
	v, found := r.find(func(v volume) bool { return v.database })
	if !found {
		return nil
	}
	return checkHeadroom(v.free, bytes+v.worstCase(r.load), v.reserve, "the volume's reserve")
}

func checkHeadroom(free, bytes, headroom int64, purpose string) error {
	if free-bytes >= headroom {
		return nil
	}
	return fmt.Errorf("not enough space: %.1f MiB are free, and %.1f MiB are needed besides %.1f MiB for %s",
		float64(free)/mebibyte, float64(bytes)/mebibyte, float64(headroom)/mebibyte, purpose)
}
