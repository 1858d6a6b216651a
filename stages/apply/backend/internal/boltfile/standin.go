package boltfile

import (
	"encoding/binary"
	"hash/fnv"
	"math"
	"math/bits"
)

// StandIn returns the start of a bbolt file whose stored freelist names every page of f that is not in used. bbolt can
// load that list from it, but nothing else: it has only the two meta pages and the list.
func (f *File) StandIn(used PageSet) []byte {
	free := f.pages - metaPages
	for _, b := range used {
		free -= uint64(bits.OnesCount8(b))
	}
	order := binary.NativeEndian
	image := make([]byte, metaPages*f.pageBytes, metaPages*f.pageBytes+headerBytes+8*(1+free))
	for id := range uint64(metaPages) {
		page := image[id*f.pageBytes:]
		order.PutUint64(page, id)
		order.PutUint16(page[8:], metaPage)
		f.putMeta(page[headerBytes:], metaPages)
	}
	image = order.AppendUint64(image, metaPages)
	image = order.AppendUint16(image, freelistPage)
	image = order.AppendUint16(image, math.MaxUint16) // the real count precedes the list
	image = order.AppendUint32(image, uint32((headerBytes+8*(1+free)-1)/f.pageBytes))
	image = order.AppendUint64(image, free)
	for id := uint64(metaPages); id < f.pages; id++ {
		if !used.Has(int64(id)) {
			image = order.AppendUint64(image, id)
		}
	}
	return image
}

// putMeta is the inverse of readMeta, with another page for the freelist.
func (f *File) putMeta(m []byte, freelist uint64) {
	order := binary.NativeEndian
	order.PutUint32(m, magic)
	order.PutUint32(m[4:], formatVersion)
	order.PutUint32(m[8:], uint32(f.pageBytes))
	order.PutUint64(m[16:], f.root)
	order.PutUint64(m[32:], freelist)
	order.PutUint64(m[40:], f.pages)
	order.PutUint64(m[48:], f.txID)
	sum := fnv.New64a()
	_, _ = sum.Write(m[:56])
	order.PutUint64(m[56:], sum.Sum64())
}
