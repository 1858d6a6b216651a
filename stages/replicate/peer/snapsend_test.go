package peer

import (
	"bytes"
	"net/http/httptest"
	"testing"
)

// outdatedImages provides only images that are outdated.
type outdatedImages struct{ Images }

type outdatedImage struct{ Image }

func (i outdatedImages) Image(index uint64) (Image, bool) {
	image, ok := i.Images.Image(index)
	return outdatedImage{image}, ok
}

func (outdatedImage) Outdated() bool { return true }

func TestOutdatedSnapshotIsResumedOnlyWhileItMakesProgress(t *testing.T) {
	a := newNode(t, 0xa, func(c *Config, _ *httptest.Server) { c.Images = outdatedImages{c.Images} })
	b := newNode(t, 0xb)
	way := newDoor(t, b.server.Listener.Addr().String())
	a.SetMembership(Membership{Members: []Member{{ID: 0xb, URLs: []string{way.url()}}}})
	b.SetMembership(Membership{Members: []Member{a.member()}})
	connected(t, a, b)
	data := database(1, 8<<20)
	a.files.hold(9, data)
	way.cutAfter(2 << 20)
	a.Send(0xb, list(msgSnap(0xa, 0xb, 9)))
	a.inbox.event(t, "delivery", func(in Input) bool { return in.Snapshot == SnapshotDelivered })
	if !bytes.Equal(b.files.get(9), data) {
		t.Errorf("received %d of %d bytes", len(b.files.get(9)), len(data))
	}

	way.close()
	a.Send(0xb, list(msgSnap(0xa, 0xb, 9)))
	a.inbox.event(t, "failure", func(in Input) bool { return in.Snapshot == SnapshotFailed }) // long before SnapshotKeep
}
