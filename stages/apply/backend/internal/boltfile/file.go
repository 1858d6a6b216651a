// Package boltfile reads the pages of a bbolt file without trusting them.
//
// bbolt follows page numbers, offsets and lengths unchecked. On a damaged file it can skip records, read outside the
// file, recurse until the stack overflows, or panic on a goroutine where no caller can recover. This package checks
// each of those values before it uses it. Every error it returns means that the file is damaged.
//
// Returned keys and values alias the bytes given to Open or At. If those bytes are a memory mapping, the caller
// handles memory faults.
package boltfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
)

const (
	magic         = 0xED0CDAED
	formatVersion = 2
	metaPages     = 2
	metaBytes     = 64
	noFreelist    = math.MaxUint64
	pageBytesMin  = 1 << 10
	pageBytesMax  = 1 << 24
)

// bbolt stores integers in the byte order of the machine.
func u16(b []byte) uint64 { return uint64(binary.NativeEndian.Uint16(b)) }
func u32(b []byte) uint64 { return uint64(binary.NativeEndian.Uint32(b)) }
func u64(b []byte) uint64 { return binary.NativeEndian.Uint64(b) }

// File is a bbolt file as of one transaction. It is safe for concurrent use.
type File struct {
	data                             []byte
	pageBytes, pages, root, freelist uint64
	txID                             uint64
	observe                          func(bytes int) error    // nil unless Observe was called
	request                          func(offset, size int64) // nil unless ReadAhead was called
	list                             func(offset, size int64) // nil unless ListNodes was called
	listedRoot                       uint64
}

// Open returns the newest transaction in data that has a valid meta page, which is the one bbolt uses.
func Open(data []byte) (*File, error) {
	f := readMeta(data, 0)
	if f != nil {
		if second := readMeta(data, f.pageBytes); second != nil && second.txID > f.txID {
			f = second
		}
	}
	for offset := uint64(pageBytesMin); f == nil && offset <= pageBytesMax; offset *= 2 {
		if second := readMeta(data, offset); second != nil && second.pageBytes == offset {
			f = second
		}
	}
	if f == nil {
		return nil, errors.New("invalid database: neither meta page is valid")
	}
	if f.pages > uint64(len(data))/f.pageBytes {
		return nil, fmt.Errorf("file is truncated: %d bytes, but its %d pages need %d",
			len(data), f.pages, f.pages*f.pageBytes)
	}
	return f, nil
}

// At returns an open transaction, whose meta page may have been overwritten since. data holds exactly its pages.
func At(data []byte, pageBytes int, root, txID uint64) *File {
	return &File{
		data: data, pageBytes: uint64(pageBytes), pages: uint64(len(data) / pageBytes),
		root: root, freelist: noFreelist, txID: txID,
	}
}

// readMeta returns nil unless a valid meta page starts at offset.
func readMeta(data []byte, offset uint64) *File {
	if offset+headerBytes+metaBytes > uint64(len(data)) {
		return nil
	}
	m := data[offset+headerBytes:]
	sum := fnv.New64a()
	_, _ = sum.Write(m[:56])
	if u32(m) != magic || u32(m[4:]) != formatVersion || u64(m[56:]) != sum.Sum64() || u32(m[8:]) < pageBytesMin {
		return nil
	}
	return &File{
		data: data, pageBytes: u32(m[8:]),
		root: u64(m[16:]), freelist: u64(m[32:]), pages: u64(m[40:]), txID: u64(m[48:]),
	}
}

// Observe makes f call fn with the size of each page that it is about to read. An error of fn fails that read. Call
// it before f is shared.
func (f *File) Observe(fn func(bytes int) error) { f.observe = fn }

// Bytes returns the bytes given to Open or At.
func (f *File) Bytes() []byte { return f.data }

// BothMetaPagesValid reports whether Open could choose between two transactions.
func (f *File) BothMetaPagesValid() bool {
	return readMeta(f.data, 0) != nil && readMeta(f.data, f.pageBytes) != nil
}

// HasFreelist reports whether the transaction stored its freelist, so that bbolt need not rebuild it.
func (f *File) HasFreelist() bool { return f.freelist != noFreelist }

// TxID returns the ID of the transaction.
func (f *File) TxID() uint64 { return f.txID }

// Root returns the bucket whose keys are the names of the top-level buckets.
func (f *File) Root() Bucket { return Bucket{file: f, root: f.root} }

// Bucket returns the named top-level bucket, or the zero Bucket if there is none.
func (f *File) Bucket(name []byte) (Bucket, error) {
	header, err := f.Root().Get(name)
	if header == nil || err != nil {
		return Bucket{}, err
	}
	return f.bucket(name, header)
}

func (f *File) bucket(name, header []byte) (Bucket, error) {
	if len(header) >= bucketHeaderBytes {
		b := Bucket{file: f, root: u64(header), sequence: u64(header[8:]), inline: header[bucketHeaderBytes:]}
		if b.root == 0 && len(b.inline) >= headerBytes || b.root != 0 && len(b.inline) == 0 {
			return b, nil
		}
	}
	return Bucket{}, fmt.Errorf("bbolt: bucket %.64q has an invalid header", name)
}
