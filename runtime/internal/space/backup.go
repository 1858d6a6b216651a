package space

import "fmt"

// CheckFits returns an error if the volume of dir has fewer free bytes. It returns nil if dir cannot be measured.
func CheckFits(dir string, bytes int64) error {
	if _, free, err := stat(dir); err == nil && free < bytes {
		return fmt.Errorf("not enough space: %.1f MiB are free, and %.1f MiB are needed",
			float64(free)/mebibyte, float64(bytes)/mebibyte)
	}
	return nil
}

// CheckReserveAt returns an error if writing that many bytes to dir would raise the alarm. It returns nil if dir is not
// on one of the member's volumes or cannot be measured.
func (s *Volumes) CheckReserveAt(dir string, bytes int64) error {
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
