package main

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// logBytes is the size of the log, which is written round and round: the file system has nothing to note.
	logBytes = 16 << 20
	// readBytes is what a follower takes in one read and one sync at most.
	readBytes = 64 << 10
	dialEvery = 10 * time.Millisecond
)

// log is bytes on a quorum of disks. A follower answers with how many it has synced, in eight bytes.
type log struct {
	mu        sync.Mutex // one append at a time
	file      *os.File
	written   uint64
	followers []*os.File
	polled    []unix.PollFd // of followers
	synced    []uint64      // by followers
}

func newLog(dir string) (*log, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	file, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		return nil, err
	}
	page := make([]byte, os.Getpagesize()) // one by one, or the cache has larger units, which are dearer to sync
	for range logBytes / len(page) {
		if _, err := file.Write(page); err != nil {
			return nil, err
		}
	}
	return &log{file: file}, file.Sync()
}

// write makes b durable here.
func (l *log) write(b []byte) error {
	if _, err := l.file.WriteAt(b, int64(l.written%logBytes)); err != nil {
		return err
	}
	l.written += uint64(len(b))
	return syncData(l.file)
}

// lead waits for n followers.
func (l *log) lead(address string, n int) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	defer listener.Close()
	for range n {
		c, err := listener.Accept()
		if err != nil {
			return err
		}
		f, err := blocking(c)
		if err != nil {
			return err
		}
		l.followers, l.synced = append(l.followers, f), append(l.synced, 0)
		l.polled = append(l.polled, unix.PollFd{Fd: int32(f.Fd()), Events: unix.POLLIN})
	}
	return nil
}

// follow writes what the leader sends, until that is gone.
func (l *log) follow(address string) error {
	c, err := net.Dial("tcp", address)
	for ; errors.Is(err, unix.ECONNREFUSED); c, err = net.Dial("tcp", address) {
		time.Sleep(dialEvery)
	}
	if err != nil {
		return err
	}
	leader, err := blocking(c)
	if err != nil {
		return err
	}
	for b := make([]byte, readBytes); ; {
		n, err := leader.Read(b)
		if err != nil {
			return err
		}
		if err := l.write(b[:n]); err != nil {
			return err
		}
		if _, err := leader.Write(binary.BigEndian.AppendUint64(b[:0], l.written)); err != nil {
			return err
		}
	}
}

// append returns when b is durable here and on a quorum.
func (l *log) append(b []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.followers {
		if _, err := f.Write(b); err != nil {
			return err
		}
	}
	if err := l.write(b); err != nil {
		return err
	}
	for !l.committed() {
		if err := l.hear(); err != nil {
			return err
		}
	}
	return nil
}

func (l *log) committed() bool {
	have := 1
	for _, n := range l.synced {
		if n == l.written {
			have++
		}
	}
	return 2*have > 1+len(l.followers)
}

// hear waits for an answer of any follower.
func (l *log) hear() error {
	if _, err := unix.Poll(l.polled, -1); errors.Is(err, unix.EINTR) {
		return nil
	} else if err != nil {
		return err
	}
	for i, p := range l.polled {
		if p.Revents == 0 {
			continue
		}
		var answer [8]byte
		if _, err := io.ReadFull(l.followers[i], answer[:]); err != nil {
			return err
		}
		l.synced[i] = binary.BigEndian.Uint64(answer[:])
	}
	return nil
}
