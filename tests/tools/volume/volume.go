//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

const (
	volumeBytes    = 12 << 30
	operationBytes = 256 << 10
	// burst is how much unused allowance a volume saves.
	burst = 100 * time.Millisecond
)

type limits struct {
	operations, mebibytes float64 // a second
	latency               time.Duration
}

// volume is the file under a loop device. It has no write cache, so a flush is free.
type volume struct {
	fs.Inode
	limits
	path    string
	data    []byte
	server  *fuse.Server
	limited atomic.Bool

	servedOperations, servedBytes atomic.Int64

	mu                    sync.Mutex
	operationsAt, bytesAt time.Time // when each allowance is free again
	stalledUntil          time.Time
}

// stall replaces the current stall, if there is one. Requests that already wait keep their time.
func (v *volume) stall(length time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.stalledUntil = time.Now().Add(length)
}

func (v *volume) awaitStallEnd() {
	v.mu.Lock()
	until := v.stalledUntil
	v.mu.Unlock()
	time.Sleep(time.Until(until))
}

func (v *volume) Write(_ context.Context, _ fs.FileHandle, p []byte, at int64) (uint32, syscall.Errno) {
	v.awaitStallEnd()
	operations := (len(p) + operationBytes - 1) / operationBytes
	v.servedOperations.Add(int64(operations))
	v.servedBytes.Add(int64(len(p)))
	if v.limited.Load() {
		v.mu.Lock()
		wait := max(0, take(&v.operationsAt, float64(operations)/v.operations),
			take(&v.bytesAt, float64(len(p))/(v.mebibytes*(1<<20))))
		v.mu.Unlock()
		time.Sleep(wait + v.latency)
	}
	return uint32(copy(v.data[at:], p)), 0
}

// take uses so many seconds of an allowance, and returns the time until they are covered.
func take(freeAt *time.Time, seconds float64) time.Duration {
	if time.Since(*freeAt) > burst {
		*freeAt = time.Now().Add(-burst)
	}
	*freeAt = freeAt.Add(time.Duration(seconds * float64(time.Second)))
	return time.Until(*freeAt)
}

func (v *volume) Read(_ context.Context, _ fs.FileHandle, p []byte, at int64) (fuse.ReadResult, syscall.Errno) {
	v.awaitStallEnd()
	return fuse.ReadResultData(v.data[min(at, volumeBytes):min(at+int64(len(p)), volumeBytes)]), 0
}

// Allocate returns the memory of a discarded range to the kernel. It refuses anything else, so the loop device writes
// zeros as data, which is charged.
func (v *volume) Allocate(_ context.Context, _ fs.FileHandle, at, size uint64, mode uint32) syscall.Errno {
	v.awaitStallEnd()
	const keepSize, punchHole = 1, 2
	if page := uint64(os.Getpagesize()); mode != keepSize|punchHole || at%page != 0 || size%page != 0 {
		return syscall.EOPNOTSUPP
	}
	return fs.ToErrno(syscall.Madvise(v.data[at:at+size], syscall.MADV_DONTNEED))
}

func (v *volume) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, volumeBytes
	return 0
}

func (*volume) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) { return nil, 0, 0 }

func (*volume) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return syscall.ENOSYS }

// counters is the file that shows what a volume has served.
type counters struct {
	fs.Inode
	of *volume
}

func (*counters) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (c *counters) Read(_ context.Context, _ fs.FileHandle, _ []byte, at int64) (fuse.ReadResult, syscall.Errno) {
	if at > 0 {
		return fuse.ReadResultData(nil), 0
	}
	return fuse.ReadResultData(fmt.Appendln(nil, c.of.servedOperations.Load(), c.of.servedBytes.Load())), 0
}

// format makes the file system and mounts it at $1. The loop device goes away when that is unmounted.
const format = `device=$(losetup --find --show --direct-io=on --sector-size 4096 "$1.model/disk")
trap 'losetup -d $device' EXIT
mkfs.ext4 -q -E nodiscard,assume_storage_prezeroed=1 $device
mount $device "$1"`

// settle writes out the file system at $1 and discards its free blocks.
const settle = `sync --file-system "$1"
fstrim "$1"`

func mount(path string, l limits) (_ *volume, err error) {
	v, root, hour := &volume{limits: l, path: path}, &fs.Inode{}, time.Hour
	v.data, err = syscall.Mmap(-1, 0, volumeBytes, syscall.PROT_READ|syscall.PROT_WRITE,
		syscall.MAP_ANON|syscall.MAP_PRIVATE|syscall.MAP_NORESERVE)
	if err = errors.Join(err, os.Mkdir(path, 0o700), os.Mkdir(path+".model", 0o700)); err != nil {
		return nil, err
	}
	v.server, err = fs.Mount(path+".model", root, &fs.Options{
		AttrTimeout: &hour,
		MountOptions: fuse.MountOptions{
			DirectMountStrict: true, DisableXAttrs: true, MaxBackground: 64, MaxWrite: operationBytes,
			AllowOther: true, ExtraCapabilities: fuse.CAP_ASYNC_DIO,
		},
		OnAdd: func(ctx context.Context) {
			root.AddChild("disk", root.NewPersistentInode(ctx, v, fs.StableAttr{}), false)
			root.AddChild("served", root.NewPersistentInode(ctx, &counters{of: v}, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("mount a FUSE file system: %w", err), v.removeDirectories())
	}
	if out, err := exec.Command("sh", "-ec", format, "-", path).CombinedOutput(); err != nil {
		return nil, errors.Join(fmt.Errorf("mount ext4 on a loop device: %w: %s", err, out), v.stopServing())
	}
	return v, nil
}

// limit turns the limits on or off. What was written before is not charged. It also releases the memory of deleted files:
// ext4 prefers unused blocks, so a series of trials would otherwise grow the model to the size of its volumes.
func (v *volume) limit(on bool) error {
	v.limited.Store(false)
	if out, err := exec.Command("sh", "-ec", settle, "-", v.path).CombinedOutput(); err != nil {
		return fmt.Errorf("sync and trim %s: %w: %s", v.path, err, out)
	}
	v.limited.Store(on)
	return nil
}

func (v *volume) unmount() error {
	v.limited.Store(false)
	if err := retry(func() error { return syscall.Unmount(v.path, 0) }); err != nil {
		return fmt.Errorf("unmount %s: %w", v.path, err)
	}
	return v.stopServing()
}

func (v *volume) stopServing() error {
	if err := retry(v.server.Unmount); err != nil {
		return fmt.Errorf("unmount %s.model: %w", v.path, err)
	}
	return v.removeDirectories()
}

func (v *volume) removeDirectories() error {
	return errors.Join(os.Remove(v.path), os.Remove(v.path+".model"))
}

// retry gives the last users of a file system half a minute to leave it.
func retry(unmount func() error) (err error) {
	for range 300 {
		if err = unmount(); err == nil {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	return err
}
