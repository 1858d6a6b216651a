package network

import (
	"testing"
	"time"
)

func passes(f *Faults, from, to Host) bool {
	_, ok := f.pass(from, to, 100, time.Unix(1, 0))
	return ok
}

func TestCutDropsOneDirectionUntilHealed(t *testing.T) {
	var f Faults
	f.Cut(1, 2)
	if passes(&f, 1, 2) || !passes(&f, 2, 1) || !passes(&f, 1, 3) {
		t.Error("the cut does not affect exactly the packets from 1 to 2")
	}
	f.Heal()
	if !passes(&f, 1, 2) {
		t.Error("the cut has not healed")
	}
}

func TestOnlyUnpluggingAffectsClients(t *testing.T) {
	var f Faults
	f.Shape(1, Link{Loss: 1})
	f.Unplug(2)
	if !passes(&f, Clients, 1) || passes(&f, 3, 1) || passes(&f, Clients, 2) || passes(&f, 2, 3) {
		t.Error("the wrong packets pass")
	}
}

func TestPeerBytesLeaveOutClientsAndDroppedPackets(t *testing.T) {
	var f Faults
	f.Cut(1, 2)
	for _, d := range []direction{{1, 2}, {2, 1}, {Clients, 1}, {1, Clients}} {
		passes(&f, d.from, d.to)
	}
	if f.PeerBytes() != 100 {
		t.Errorf("%d bytes, want 100", f.PeerBytes())
	}
}

func TestPeersShareEachDirectionOfANarrowLink(t *testing.T) {
	var f Faults
	f.Shape(1, Link{BitsPerSecond: 80_000, RoundTrip: 20 * time.Millisecond})
	for i, packet := range []struct {
		direction
		delay time.Duration
		ok    bool
	}{
		{direction{1, 2}, 110 * time.Millisecond, true},
		{direction{1, 3}, 210 * time.Millisecond, true},
		{direction{1, 2}, 310 * time.Millisecond, true},
		{direction{1, 3}, 0, false},
		{direction{2, 1}, 110 * time.Millisecond, true},
		{direction{2, 3}, 0, true},
	} {
		delay, ok := f.pass(packet.from, packet.to, 1000, time.Unix(1, 0))
		if delay != packet.delay || ok != packet.ok {
			t.Errorf("packet %d: got %v, %t, want %v, %t", i, delay, ok, packet.delay, packet.ok)
		}
	}
}
