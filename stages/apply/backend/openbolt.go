package backend

import (
	"errors"
	"fmt"
	"os"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"
)

// OpenBolt is bolt.Open for a tool that changes an existing database. Like Open, it checks the pages first, with
// read-ahead and progress in log, and spares bbolt its own walks, which wait for the disk at each page.
func OpenBolt(path string, options bolt.Options, log *zap.Logger) (*bolt.DB, error) {
	h, err := os.OpenFile(path, os.O_RDWR, fileMode)
	if err != nil {
		return nil, err
	}
	pages := new(preloaded)
	defer pages.release(0)
	size, standIn, err := lockAndCheck(h, log, pages)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open database %s: %w", path, err), h.Close())
	}
	db, _, err := openChecked(h, size, standIn, options, log)
	return db, err
}
