package space

import (
	"fmt"
	"slices"
)

// reserveInodesMax is the number of inodes that backups and the archive leave to the member, or half of a volume's.
const reserveInodesMax = 1024

// checkInodes returns an error if dir is on one of the member's volumes and another file would use its reserve of
// inodes. Some file systems report no total or no free count. If really none is free, creating the file fails anyway.
func (s *Volumes) checkInodes(dir string) error {
	total, free := s.inodes(dir)
	reserve := min(total/2, reserveInodesMax)
	if free == 0 || free > reserve {
		return nil
	}
	device, _, err := s.stat(dir)
	if err != nil || !slices.ContainsFunc([]string{s.cfg.DatabaseDir, s.cfg.LogDir}, func(own string) bool {
		ownDevice, _, err := s.stat(own)
		return err == nil && ownDevice == device
	}) {
		return nil
	}
	return fmt.Errorf("not enough inodes: %d are free, and %d are left for the member's own files", free, reserve)
}
