//go:build integration || long

package guest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"testing"
)

const sectorBytes = 512

// volatileDisk is a disk with a write cache that a power cut empties. The emulator reaches it over NBD.
type volatileDisk struct {
	data    []byte
	flushed map[int][]byte // by offset, what each sector that has been written since the last flush held then
	stall   atomic.Bool    // the next flush that has work to do never completes
}

func newVolatileDisk(sizeBytes int) *volatileDisk {
	return &volatileDisk{data: make([]byte, sizeBytes), flushed: map[int][]byte{}}
}

// write takes whole sectors.
func (d *volatileDisk) write(offset int, data []byte) {
	for at := offset; at < offset+len(data); at += sectorBytes {
		if d.flushed[at] == nil {
			d.flushed[at] = slices.Clone(d.data[at : at+sectorBytes])
		}
	}
	copy(d.data[offset:], data)
}

func (d *volatileDisk) flush() { clear(d.flushed) }

// cut loses each unflushed unit with the given probability, and counts sectors. Call it after serve has returned.
func (d *volatileDisk) cut(unitBytes int, probability float64) (dropped, unflushed int) {
	draws := map[int]float64{}
	for at, old := range d.flushed {
		unit := at / unitBytes
		if at < 4096 { // ext4 does not mount with a torn superblock
			unit = 0
		}
		if _, ok := draws[unit]; !ok {
			draws[unit] = rand.Float64()
		}
		if draws[unit] < probability {
			copy(d.data[at:], old)
			dropped++
		}
		unflushed++
	}
	d.flush()
	d.stall.Store(false)
	return dropped, unflushed
}

// The parts of the NBD protocol that QEMU needs, with the oldstyle handshake.
const (
	nbdRead, nbdWrite, nbdFlush = 0, 1, 3
	nbdHandshakeMagic           = 0x00420281861253
	nbdReplyMagic               = 0x67446698
	nbdHasFlags, nbdSendFlush   = 1, 4
)

type nbdRequest struct {
	Magic          uint32
	Flags, Command uint16
	Cookie, Offset uint64
	Length         uint32
}

// serve answers requests until the connection fails, or until a flush stalls, for which it returns nil.
func (d *volatileDisk) serve(conn net.Conn) error {
	order := binary.BigEndian
	reply := order.AppendUint64(order.AppendUint64([]byte("NBDMAGIC"), nbdHandshakeMagic), uint64(len(d.data)))
	reply = append(order.AppendUint32(reply, nbdHasFlags|nbdSendFlush), make([]byte, 124)...)
	for {
		if _, err := conn.Write(reply); err != nil {
			return err
		}
		var r nbdRequest
		if err := binary.Read(conn, order, &r); err != nil {
			return err
		}
		reply = order.AppendUint64(order.AppendUint32(order.AppendUint32(reply[:0], nbdReplyMagic), 0), r.Cookie)
		switch r.Command {
		case nbdRead:
			reply = append(reply, d.data[r.Offset:][:r.Length]...)
		case nbdWrite:
			data := make([]byte, r.Length)
			if _, err := io.ReadFull(conn, data); err != nil {
				return err
			}
			d.write(int(r.Offset), data)
		case nbdFlush:
			if d.stall.Load() && len(d.flushed) > 0 {
				return nil
			}
			d.flush()
		default:
			return fmt.Errorf("unexpected NBD command %d", r.Command)
		}
	}
}

// attach returns QEMU's arguments for the disk, and a channel that is closed once the disk has stopped answering.
func (d *volatileDisk) attach(t *testing.T) (qemuArgs []string, stopped <-chan struct{}) {
	l, done := listen(t), make(chan struct{})
	go func() {
		conn, err := l.Accept()
		if err != nil {
			close(done)
			return
		}
		defer func() { _ = conn.Close() }() // after an error, this makes the guest's I/O fail
		err = d.serve(conn)
		close(done)
		if err == nil {
			_, _ = io.Copy(io.Discard, conn) // until the emulator ends
		}
	}()
	return []string{"-drive", "format=raw,if=virtio,cache=writeback,file=nbd:unix:" + l.Addr().String()}, done
}

func TestVolatileDiskKeepsOnlyFlushedWrites(t *testing.T) {
	sectors := func(value byte, n int) []byte { return bytes.Repeat([]byte{value}, n*sectorBytes) }
	d := newVolatileDisk(3 * sectorBytes)
	d.write(0, sectors(1, 2))
	d.flush()
	d.write(sectorBytes, sectors(2, 2))
	d.write(sectorBytes, sectors(3, 1))
	dropped, _ := d.cut(sectorBytes, 1)
	if dropped != 2 || !bytes.Equal(d.data, slices.Concat(sectors(1, 2), sectors(0, 1))) {
		t.Errorf("the cut dropped %d sectors, and left the values %v", dropped, slices.Compact(d.data))
	}
}
