package backend

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"
)

// OpenBolt is bolt.Open for a tool that creates or changes a database. Like Open, it checks an existing one first, with
// progress in log, and reads ahead of bbolt's own walks, which would wait for the disk at each page.
func OpenBolt(path string, options bolt.Options, log *zap.Logger) (*bolt.DB, error) {
	h, err := os.OpenFile(path, os.O_RDWR, fileMode)
	if errors.Is(err, fs.ErrNotExist) {
		return bolt.Open(path, fileMode, &options)
	}
	if err != nil {
		return nil, err
	}
	pages := new(preloaded)
	defer pages.release(0)
	var walk walkOrder
	if _, err := lockAndCheck(h, log, pages, &walk); err != nil {
		return nil, errors.Join(fmt.Errorf("open database %s: %w", path, err), h.Close())
	}
	return openChecked(h, walk, options, log)
}
