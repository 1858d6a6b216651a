package clientconn

import (
	"net"
	"strings"
	"testing"
	"time"
)

// fakeSocket is a connection whose kernel state a test sets.
type fakeSocket struct {
	net.Conn
	state sendState
}

// deliveryTest looks at fake sockets in virtual time.
type deliveryTest struct {
	*testing.T
	*Deliveries
	now   time.Time
	looks int // at a socket
}

func newDeliveryTest(t *testing.T) *deliveryTest {
	return &deliveryTest{T: t, Deliveries: NewDeliveries(), now: time.Unix(1e9, 0)}
}

func (d *deliveryTest) write(host string, state sendState) *sendState {
	socket := &fakeSocket{state: state}
	(&Conn{Conn: socket, host: host, deliveries: d.Deliveries}).CountWritten(1)
	return &socket.state
}

// expect lets time pass, and then wants a condition with that text and rank, or none for an empty text.
func (d *deliveryTest) expect(after time.Duration, text string, rank int64) {
	d.Helper()
	for range after / deliveryInterval {
		d.now = d.now.Add(deliveryInterval)
		d.look(d.Context(), d.now, func(c net.Conn) sendState {
			d.looks++
			return c.(*fakeSocket).state
		})
	}
	got := d.Conditions()
	if (text == "") != (len(got) == 0) ||
		text != "" && (!strings.Contains(string(got[0].Level)+": "+got[0].Text, text) || got[0].Rank != rank) {
		d.Fatalf("got %+v, want %q with rank %d", got, text, rank)
	}
}

func TestSilentHostIsReportedForAMinuteAndAgainIfItSpeaks(t *testing.T) {
	d := newDeliveryTest(t)
	state := d.write("a", sendState{waiting: true})
	d.expect(4*time.Second, "", 0)
	d.expect(2*time.Second, "warn: The responses of {member} have not reached a for 4 s. That host is silent", 0)
	d.expect(time.Minute, "", 0)
	state.segmentsIn++
	d.expect(2*time.Second, "still arrive", 1)
	state.ackedBytes++
	d.expect(2*time.Second, "", 0)
}

func TestSeveralHostsAreAProblemOnlyIfTheyAreAlive(t *testing.T) {
	d := newDeliveryTest(t)
	d.write("a", sendState{waiting: true})
	d.expect(2*time.Minute, "", 0)
	b := d.write("b", sendState{waiting: true})
	d.write("b", sendState{waiting: true})
	d.expect(6*time.Second, "warn: The responses of {member} have not reached b for", 0)
	c := d.write("c", sendState{waiting: true})
	for _, host := range []string{"d", "e", "f"} {
		d.write(host, sendState{waiting: true})
	}
	d.expect(6*time.Second, "warn: The responses of {member} have not reached b, c, d and 2 more for", 1)
	d.expect(2*time.Minute, "", 0)
	b.segmentsIn++
	c.segmentsIn++
	d.expect(2*time.Second, "bad: The responses of {member} have not reached b and c for", 1)
}

func TestConditionOutlastsItsConnection(t *testing.T) {
	d := newDeliveryTest(t)
	state := d.write("a", sendState{waiting: true})
	d.expect(6*time.Second, "for 4 s", 0)
	*state = sendState{closed: true}
	d.expect(closedKeep, "for 4 s", 0)
	d.expect(deliveryInterval, "", 0)
	if d.look(t.Context(), d.now, nil) {
		t.Error("it is not idle")
	}
}

func TestFullWindowDoesNotCountAsStuck(t *testing.T) {
	d := newDeliveryTest(t)
	state := d.write("a", sendState{blocked: true})
	d.expect(20*time.Second, "", 0)
	*state = sendState{waiting: true}
	d.expect(4*time.Second, "", 0)
	d.expect(2*time.Second, "for 4 s", 0)
}

func TestDeliveredOutputCostsOneLook(t *testing.T) {
	d := newDeliveryTest(t)
	for range 10_000 {
		d.write("a", sendState{})
	}
	d.expect(time.Minute, "", 0)
	if d.looks != 10_000 {
		t.Errorf("%d looks", d.looks)
	}
}
