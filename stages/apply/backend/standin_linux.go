package backend

import (
	"errors"
	"fmt"
	"math"
	"os"
	"unsafe"

	bolt "go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

// openWithStandIn opens the checked and locked database h without bbolt's three walks over all pages, by which it finds
// the free ones. On success the result has taken the place of h. On an error, h is as it was.
//
// bbolt has no option that takes a freelist, and storing one in the database would be a write before the records and
// the log have been checked. So bbolt opens image, a file in memory that holds only the list. It keeps nothing of a
// file but the page size, the list, a descriptor and a mapping, and reads the meta pages through that mapping for each
// transaction. The descriptor and the mapping are then pointed at the database, which leaves bbolt in the state that
// its walks would have produced.
func openWithStandIn(h *os.File, size int64, image []byte, options bolt.Options) (*bolt.DB, *os.File, error) {
	mapped := mappingBytes(max(size, int64(options.InitialMmapSize))) // a size that bbolt does not round up
	if options.Mlock || mapped > math.MaxInt {
		return nil, nil, errors.ErrUnsupported
	}
	fd, err := unix.MemfdCreate("freelist", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, nil, fmt.Errorf("create a file in memory: %w", err)
	}
	standIn := os.NewFile(uintptr(fd), h.Name())
	if _, err := standIn.WriteAt(image, 0); err != nil {
		return nil, nil, errors.Join(err, standIn.Close())
	}
	options.InitialMmapSize = int(mapped)
	db, err := openBolt(standIn, options)
	if err != nil {
		return nil, nil, err
	}
	start := unsafe.Add(nil, db.Info().Data)
	_, err = unix.MmapPtr(int(h.Fd()), 0, start, uintptr(mapped), unix.PROT_READ, unix.MAP_SHARED|unix.MAP_FIXED)
	if err == nil {
		adviseRandom(unsafe.Slice((*byte)(start), mapped)) // as bbolt does
		err = unix.Dup3(int(h.Fd()), fd, unix.O_CLOEXEC)   // the lock is shared with the duplicate
	}
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("replace the stand-in: %w", err), db.Close())
	}
	_ = h.Close() // nothing was written, and the duplicate keeps the file open
	return db, standIn, nil
}
