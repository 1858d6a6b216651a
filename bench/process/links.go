package process

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"sluice/internal/ports"
)

// Links stand in front of the members' peer URLs and can cut, or slow, the connections that one member dials to
// another. Of a pair, each dials the other, and what the other has to say comes back over those. Who dials is read from
// the first request's X-Server-From header; connections without one (questions about versions and members) belong to
// nobody and are cut only together with the member that they lead to.
//
// A cut way refuses nothing: bytes stop, as on a broken network. A member that is down is not refused either:
// its front accepts, and closes at once. Nobody can be told apart under TLS.
type Links struct {
	snapshots snapshotFaults

	mu     sync.Mutex // guards all below: proxies and tests
	cond   *sync.Cond
	ids    map[string]string  // member id in hex → name, as told by Name
	cuts   map[[2]string]bool // from, to: "" is everybody
	delays map[[2]string]time.Duration
	conns  map[net.Conn]*way
	fronts []*front
	closed bool

	roundTrip time.Duration
	refused   map[string]bool    // by the name of the member that is dialled
	bandwidth map[string]float64 // likewise; in bytes per second

	holds        map[direction]time.Time
	oneWayDelays map[direction]time.Duration
}

// way is what a connection leads along, and its other half; guarded by Links.mu. id is empty until it is read.
type way struct {
	id, to string
	broken bool
	stream bool // carries Raft messages to the dialler
}

func newLinks() *Links {
	l := &Links{
		ids: map[string]string{}, cuts: map[[2]string]bool{}, delays: map[[2]string]time.Duration{}, conns: map[net.Conn]*way{},
		bandwidth: map[string]float64{},
		refused:   map[string]bool{}, holds: map[direction]time.Time{}, oneWayDelays: map[direction]time.Duration{},
	}
	l.cond = sync.NewCond(&l.mu)
	return l
}

// Front makes a proxy for the member name, which listens at the URL peer, and returns its URL.
func (l *Links) Front(name, peer string) (string, error) {
	address, err := ports.Free()
	if err != nil {
		return "", err
	}
	return l.front(name, address, peer)
}

// Interpose puts links into a cluster that has none and has not started. The proxies take over the advertised peer
// URLs and the members listen on free ports, so the same data directories work with and without links.
func (c *Cluster) Interpose() error {
	c.Links = newLinks()
	for _, d := range c.Members {
		hidden, err := ports.Free()
		if err != nil {
			return err
		}
		address := strings.TrimPrefix(d.Peer, "http://")
		d.Peer = "http://" + hidden
		if d.Advertised, err = c.Links.front(d.Name, address, d.Peer); err != nil {
			return err
		}
	}
	return nil
}

func (l *Links) front(name, address, peer string) (string, error) {
	f := &front{name: name, address: address, target: strings.TrimPrefix(peer, "http://")}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.listen(f); err != nil {
		return "", err
	}
	l.fronts = append(l.fronts, f)
	return "http://" + address, nil
}

// Name tells which member has an id, so that the ways from it can be told apart.
func (l *Links) Name(id uint64, name string) {
	l.mu.Lock()
	l.ids[fmt.Sprintf("%x", id)] = name
	l.mu.Unlock()
}

// Cut stops the bytes, of both directions, on the connections that from dials to to, until Heal. An empty name
// is everybody.
func (l *Links) Cut(from, to string) {
	l.mu.Lock()
	l.cuts[[2]string{from, to}] = true
	l.mu.Unlock()
}

// Isolate cuts a member off from all others.
func (l *Links) Isolate(name string) {
	l.Cut(name, "")
	l.Cut("", name)
}

// Delay makes bytes that are read from now on, in both directions of the connections that from dials to to, arrive
// later by d, in their order.
func (l *Links) Delay(from, to string, d time.Duration) {
	l.mu.Lock()
	l.delays[[2]string{from, to}] = d
	l.mu.Unlock()
}

// SetRoundTrip delays all bytes by half of d in each direction, in addition to Delay. Heal does not undo it. Opening a
// connection takes no longer, and the bandwidth is not limited.
func (l *Links) SetRoundTrip(d time.Duration) {
	l.mu.Lock()
	l.roundTrip = d
	l.mu.Unlock()
}

// SetBandwidth limits each direction of each connection to a member, in bytes per second. 0 is no limit.
func (l *Links) SetBandwidth(to string, bytesPerSecond float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bandwidth[to] = bytesPerSecond
}

// transmit waits for the time that n bytes occupy a way.
func (l *Links) transmit(w *way, n int) {
	l.mu.Lock()
	rate := l.bandwidth[w.to]
	l.mu.Unlock()
	if rate > 0 {
		time.Sleep(time.Duration(float64(n) / rate * float64(time.Second)))
	}
}

// Refuse closes new connections to a member until Heal, as a host firewall does. The member can still dial.
func (l *Links) Refuse(name string) {
	l.mu.Lock()
	l.refused[name] = true
	l.mu.Unlock()
}

// Heal undoes Cut, Isolate, Refuse, Delay, Hold and DelayOneWay.
func (l *Links) Heal() {
	l.mu.Lock()
	clear(l.cuts)
	clear(l.delays)
	clear(l.refused)
	clear(l.holds)
	clear(l.oneWayDelays)
	l.cond.Broadcast()
	l.mu.Unlock()
}

// Break closes the connections that are cut, with all that waits in them: who dialled them dials again. Without it,
// what the proxies and the kernel hold of a cut connection arrives after Heal, and that may be many MiB.
func (l *Links) Break() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c, w := range l.conns {
		if l.isCut(l.ids[w.id], w.to) {
			c.Close()
			w.broken = true
		}
	}
	l.cond.Broadcast()
}

// Close ends all proxies and their connections.
func (l *Links) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for _, f := range l.fronts {
		f.listener.Close()
	}
	for c := range l.conns {
		c.Close()
	}
	l.cond.Broadcast()
}

func (l *Links) accept(front net.Listener, to, target string) {
	for {
		in, err := front.Accept()
		if err != nil {
			return // closed
		}
		go l.serve(in, to, target)
	}
}

func (l *Links) keep(c net.Conn, w *way) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.refused[w.to] {
		c.Close()
		return false
	}
	l.conns[c] = w
	return true
}

func (l *Links) drop(c net.Conn) {
	c.Close()
	l.mu.Lock()
	delete(l.conns, c)
	l.mu.Unlock()
}

func (l *Links) serve(in net.Conn, to, target string) {
	w := &way{to: to}
	if !l.keep(in, w) {
		return
	}
	defer l.drop(in)
	out, err := net.Dial("tcp", target)
	if err != nil || !l.keep(out, w) {
		return
	}
	defer l.drop(out)
	head := &strings.Builder{}
	reader := bufio.NewReader(io.TeeReader(in, head))
	id := dialler(reader)
	l.mu.Lock()
	w.id, w.stream = id, strings.HasPrefix(head.String(), "GET /raft/stream/")
	l.mu.Unlock()
	done := make(chan struct{}, 2)
	go func() {
		requests := io.MultiReader(strings.NewReader(head.String()), in)
		l.copy(out, &snapshotFilter{requests: requests, responses: in, faults: &l.snapshots, to: to}, w, fromDialler)
		done <- struct{}{}
	}()
	go func() { l.copy(in, out, w, toDialler); done <- struct{}{} }()
	<-done // one side has ended: both do
}

// dialler returns the member ID in the first request of a connection, if it can be read.
func dialler(r *bufio.Reader) string {
	const tlsHandshake = 0x16
	if first, err := r.Peek(1); err != nil || first[0] == tlsHandshake {
		return ""
	}
	req, err := http.ReadRequest(r)
	if err != nil {
		return ""
	}
	return req.Header.Get("X-Server-From")
}

// chunk is what was read at once, and when it arrives.
type chunk struct {
	read   time.Time
	due    time.Time
	data   []byte
	buffer *linkBuffer // holds data, unless that is a copy
}

type linkBuffer [64 << 10]byte

var linkBuffers = sync.Pool{New: func() any { return new(linkBuffer) }}

// copy moves bytes along a way, and waits while it is cut.
func (l *Links) copy(to io.Writer, from io.Reader, w *way, f flow) {
	chunks, stopped := make(chan chunk, 1024), make(chan struct{})
	defer close(stopped)
	go func() {
		defer close(chunks)
		buf := linkBuffers.Get().(*linkBuffer)
		for {
			n, err := from.Read(buf[:])
			if n > 0 {
				l.transmit(w, n)
				now := time.Now()
				c := chunk{read: now, due: now.Add(l.delay(w, f)), data: buf[:n]}
				if n < len(buf)/8 { // a small read must not hold a whole buffer
					c.data = bytes.Clone(c.data)
				} else {
					c.buffer, buf = buf, linkBuffers.Get().(*linkBuffer)
				}
				select {
				case chunks <- c:
				case <-stopped:
					return
				}
			}
			if err != nil {
				return
			}
		}
	}()
	for c := range chunks {
		time.Sleep(time.Until(c.due))
		if !l.open(w, f, c.read) {
			return
		}
		if _, err := to.Write(c.data); err != nil {
			return
		}
		if c.buffer != nil {
			linkBuffers.Put(c.buffer)
		}
	}
}

func (l *Links) delay(w *way, f flow) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.roundTrip/2 + l.delays[[2]string{l.ids[w.id], w.to}] + l.oneWayDelays[l.direction(w, f)]
}

// open waits until the way is open, false once it is broken or the links are closed. The name of who dialled may have
// been told after the connection was made.
func (l *Links) open(w *way, f flow, read time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for (l.isCut(l.ids[w.id], w.to) || l.isHeld(l.direction(w, f), read)) && !l.closed && !w.broken {
		l.cond.Wait()
	}
	return !l.closed && !w.broken
}

func (l *Links) isCut(from, to string) bool {
	return l.cuts[[2]string{from, to}] || l.cuts[[2]string{"", to}] || l.cuts[[2]string{from, ""}]
}
