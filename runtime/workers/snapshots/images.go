package snapshots

import (
	"io"
	"sync"

	"sluice/stages/apply/backend"
)

// images holds the pinned databases of the snapshots offered to raft. At most one is on offer, and any number of
// followers can receive it concurrently. An older one stays until its last transfer ends.
type images struct {
	mu     sync.Mutex // guards all below; taken by both workers, replicate and the transport's senders
	held   map[uint64]*image
	offer  uint64 // index of the offered image, 0 for none
	closed bool
}

// image is one pinned database.
type image struct {
	stream *backend.SnapshotStream
	users  int
}

// use returns a reference to the image at index, if it is held.
func (i *images) use(index uint64) (*imageUse, bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	x := i.held[index]
	if x == nil {
		return nil, false
	}
	x.users++
	return &imageUse{images: i, index: index, image: x}, true
}

// imageUse is one transfer's reference to an image.
type imageUse struct {
	*image
	images *images
	index  uint64
	once   sync.Once
}

// The transport finds this method by a type assertion; see peer.Image.
var _ interface{ Outdated() bool } = (*imageUse)(nil)

func (u *imageUse) Size() int64 { return u.stream.Size }

func (u *imageUse) Outdated() bool { return u.stream.Outdated() }

func (u *imageUse) WriteTo(w io.Writer) (int64, error) { return u.stream.WriteTo(w) }

func (u *imageUse) Close() error {
	u.once.Do(func() {
		u.images.mu.Lock()
		u.users--
		u.images.drop(u.index)
		u.images.mu.Unlock()
	})
	return nil
}

// add takes ownership of s and offers it in place of the previous image.
func (i *images) add(index uint64, s *backend.SnapshotStream) {
	i.mu.Lock()
	defer i.mu.Unlock()
	old := i.offer
	if i.closed || i.held[index] != nil { // an image at the same index is equivalent
		_ = s.Close() // cannot fail
	} else {
		i.held[index] = &image{stream: s}
	}
	if i.closed {
		return
	}
	i.offer = index // also renews a withdrawn offer that is still in use
	if old == index {
		return
	}
	i.drop(old)
}

// withdraw ends the offer of the image at index. The image is released after its last transfer.
func (i *images) withdraw(index uint64) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.offer == index {
		i.offer = 0
	}
	i.drop(index)
}

// drop releases an image that is neither in use nor on offer. The caller holds mu.
func (i *images) drop(index uint64) {
	if x := i.held[index]; x != nil && x.users == 0 && i.offer != index {
		delete(i.held, index)
		_ = x.stream.Close() // cannot fail
	}
}

// offered returns the index of the offered image, 0 for none, and whether that image is outdated.
func (i *images) offered() (index uint64, outdated bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	x := i.held[i.offer]
	return i.offer, x != nil && x.stream.Outdated()
}

// release withdraws all images and rejects new ones.
func (i *images) release() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.closed, i.offer = true, 0
	for index := range i.held {
		i.drop(index)
	}
}
