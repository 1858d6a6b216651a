package space

import (
	"cmp"
	"fmt"
)

// logSegmentsMin is the number of log segments that background work leaves room for.
const logSegmentsMin = 4

// CheckCopy returns an error if a temporary copy of the database, such as a received snapshot or a requested
// defragmentation, cannot take that many more bytes. The copy may use the reserve, but not the floor.
func (s *Volumes) CheckCopy(bytes int64) error {
	r := s.read()
	v, full := r.find(func(v volume) bool { return v.database && v.free-v.worstCase(r.load)-bytes < v.floor() })
	if !full {
		return nil
	}
	return fmt.Errorf("not enough space to copy the database: %.1f MiB are needed and %.1f MiB are free; "+
		"delete and compact more keys, or enlarge the volume",
		float64(bytes+v.floor()+v.worstCase(r.load))/mebibyte, float64(v.free)/mebibyte)
}

// CheckAutoDefrag is CheckCopy for an automatic defragmentation, which leaves the reserve and room for the log. During
// an alarm either is enough: the log hardly grows, and the alarm would never end on a small volume.
func (s *Volumes) CheckAutoDefrag(bytes int64, alarmed bool) error {
	err := s.checkLogRoom(s.cfg.DatabaseDir, bytes)
	switch {
	case s.cfg.NoReserve, err != nil && !alarmed:
		return err
	case err == nil && alarmed:
		return s.CheckCopy(bytes)
	}
	return s.checkReserve(s.cfg.DatabaseDir, bytes)
}

// CheckBackup is CheckCopy for a backup or an archive's object in dir. On a shared volume it leaves the reserve, room
// for the log, and inodes.
func (s *Volumes) CheckBackup(dir string, bytes int64) error {
	return cmp.Or(s.checkLasting(dir, bytes), s.checkInodes(dir))
}

// checkLasting returns an error if dir has no room for that many bytes to stay.
func (s *Volumes) checkLasting(dir string, bytes int64) error {
	return cmp.Or(s.checkLogRoom(dir, bytes), s.checkFits(dir, bytes), s.checkReserve(dir, bytes))
}

// CheckSpill is CheckCopy for a snapshot that is moved out of the database while it is sent, which leaves the reserve.
func (s *Volumes) CheckSpill(bytes int64) error {
	return cmp.Or(s.checkFits(s.cfg.DatabaseDir, bytes), s.checkReserve(s.cfg.DatabaseDir, bytes))
}

// CheckRepair is CheckCopy for the database that a repair downloads. The damaged file is kept, so the space is gone
// for good, as for a backup. It may use the inodes that backups leave.
func (s *Volumes) CheckRepair(bytes int64) error {
	return s.checkLasting(s.cfg.DatabaseDir, bytes)
}

// checkLogRoom returns an error if that many bytes in dir would leave the log less than four segments of space. Like
// the checks below, it passes if a directory cannot be measured.
func (s *Volumes) checkLogRoom(dir string, bytes int64) error {
	device, free, err := s.stat(dir)
	logDevice, _, logErr := s.stat(s.cfg.LogDir)
	if cmp.Or(err, logErr) != nil || device != logDevice {
		return nil
	}
	return checkHeadroom(free, bytes, logSegmentsMin*s.cfg.SegmentBytes, "four log segments")
}

// checkFits returns an error if the volume of dir has fewer free bytes.
func (s *Volumes) checkFits(dir string, bytes int64) error {
	if _, free, err := s.stat(dir); err == nil && free < bytes {
		return fmt.Errorf("not enough space: %.1f MiB are free, and %.1f MiB are needed",
			float64(free)/mebibyte, float64(bytes)/mebibyte)
	}
	return nil
}

// checkReserve returns an error if dir is on one of the member's volumes and that many bytes would use its reserve.
func (s *Volumes) checkReserve(dir string, bytes int64) error {
	device, _, err := s.stat(dir)
	if err != nil {
		return nil
	}
	r := s.read()
	v, shared := r.find(func(v volume) bool {
		own, _, err := s.stat(v.dir)
		return err == nil && own == device
	})
	if !shared {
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
