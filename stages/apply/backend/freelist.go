package backend

import (
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"
)

const (
	// freelistFileBytesMin is the least data for which the freelist is stored. Below it, bbolt's walks take about as
	// long as the commit.
	freelistFileBytesMin = 32 << 20
	// freelistSlackPages covers the root and buckets cluster and meta, which the commit rewrites.
	freelistSlackPages = 64
	pageIDBytes        = 8
)

// storeFreelist asks the writer for a commit that stores the freelist.
type storeFreelist struct{ done chan<- error }

func (storeFreelist) isMessage() {}

// PrepareRestart stores bbolt's freelist in a large file, which saves the next Open three walks over all pages. Call it
// just before Close, because any later commit drops the list, also one by etcd.
//
// A commit that is skipped or fails is only logged: the file stays valid without it. If ctx ends first, the writer may
// still be waiting for the disk, and so would Close.
func (b *Backend) PrepareRestart(ctx context.Context) error {
	done := make(chan error, 1)
	return b.ask(ctx, storeFreelist{done}, done)
}

// storeFreelist returns an error only if the writer cannot continue.
func (b *Backend) storeFreelist(m storeFreelist) error {
	f := b.file
	if b.inUse.Load() >= freelistFileBytesMin {
		err := b.commitFreelist()
		if f.failed.Load() || errors.Is(err, ErrDamaged) {
			return fmt.Errorf("store the freelist of %s: %w", b.cfg.Path, err)
		}
		if err != nil {
			b.log.Info("did not store the database's freelist; the next start rebuilds it", zap.Error(err))
		}
	}
	m.done <- nil
	return nil
}

func (b *Backend) commitFreelist() error {
	f := b.file
	total, inUse := b.Size()
	page := int64(f.db.Info().PageSize)
	growth := (total-inUse)/page*pageIDBytes + freelistSlackPages*page
	if total+growth >= f.mapped { // a remap would wait for every open read transaction
		return errors.New("the mapping would have to grow")
	}
	if err := b.cfg.checkReserve(growth); err != nil {
		return err
	}
	f.db.NoFreelistSync = false // only commits read it, and only the writer commits
	defer func() { f.db.NoFreelistSync = true }()
	_, err := f.update(keepRecordSum)
	return err
}
