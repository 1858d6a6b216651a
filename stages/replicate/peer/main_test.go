package peer

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/goleak"
	"go.uber.org/zap/zaptest"

	"sluice/mailbox"
	"sluice/stages/wire"
	"sluice/tests/testkit/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	cluster  = 0xc1
	patience = wait.Limit
)

// inbox collects what a Transport hands over. It can be full.
type inbox struct {
	mu     sync.Mutex
	inputs []Input
	change chan struct{} // closed and replaced at every input
	gate   chan struct{} // nil: open; Receive waits for it to be closed
}

func newInbox() *inbox { return &inbox{change: make(chan struct{})} }

func (b *inbox) Receive(ctx context.Context, in Input) error {
	b.mu.Lock()
	gate := b.gate
	b.mu.Unlock()
	if gate != nil {
		select {
		case <-gate:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.inputs = append(b.inputs, in)
	close(b.change)
	b.change = make(chan struct{})
	return nil
}

func (b *inbox) block() (open func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	gate := make(chan struct{})
	b.gate = gate
	return func() {
		b.mu.Lock()
		b.gate = nil
		b.mu.Unlock()
		close(gate)
	}
}

// await waits until ok says so of all inputs so far.
func (b *inbox) await(t *testing.T, what string, ok func([]Input) bool) []Input {
	t.Helper()
	timeout := time.After(patience)
	for {
		b.mu.Lock()
		inputs, change := b.inputs, b.change
		b.mu.Unlock()
		if ok(inputs) {
			return inputs
		}
		select {
		case <-change:
		case <-timeout:
			t.Fatalf("no %s in %d inputs: %+v", what, len(inputs), inputs)
		}
	}
}

func received(inputs []Input) (ms []*raftpb.Message) {
	for _, in := range inputs {
		ms = append(ms, in.Messages...)
	}
	return ms
}

// messages waits for n received messages.
func (b *inbox) messages(t *testing.T, n int) []*raftpb.Message {
	t.Helper()
	return received(b.await(t, fmt.Sprintf("%d messages", n), func(in []Input) bool { return len(received(in)) >= n }))
}

// event waits for an input that ok takes.
func (b *inbox) event(t *testing.T, what string, ok func(Input) bool) Input {
	t.Helper()
	var found Input
	b.await(t, what, func(inputs []Input) bool {
		for _, in := range inputs {
			if ok(in) {
				found = in
				return true
			}
		}
		return false
	})
	return found
}

// node is one Transport with a server, an inbox and a place for databases.
type node struct {
	*Transport
	t      *testing.T
	id     uint64
	inbox  *inbox
	files  *files
	server *httptest.Server
	url    string
	stop   func()
}

type option func(*Config, *httptest.Server)

func newNode(t *testing.T, id uint64, opts ...option) *node {
	t.Helper()
	n := &node{t: t, id: id, inbox: newInbox(), files: newFiles()}
	n.server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.Handler().ServeHTTP(w, r)
	}))
	n.url = "http://" + n.server.Listener.Addr().String()
	cfg := Config{
		Local: id, Cluster: cluster, URLs: []string{n.url}, Version: "3.7.3", ElectionTimeout: 100 * time.Millisecond,
		Inbox: n.inbox, Databases: n.files, Images: n.files, Logger: zaptest.NewLogger(t),
	}
	for _, o := range opts {
		o(&cfg, n.server)
	}
	n.url = cfg.URLs[0]
	var err error
	if n.Transport, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	if n.server.TLS != nil {
		n.server.Listener = tls.NewListener(n.server.Listener, n.server.TLS)
		n.server.TLS = nil
	}
	n.server.Listener = ListenerWithTimeouts(n.server.Listener, 0, 0)
	n.server.Start()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	n.stop = sync.OnceFunc(func() {
		n.Close()
		if err := <-ended; !errors.Is(err, mailbox.ErrClosed) {
			t.Errorf("Run of %x: %v", id, err)
		}
		cancel()
		n.server.CloseClientConnections()
		n.server.Close()
		http.DefaultTransport.(*http.Transport).CloseIdleConnections()
	})
	t.Cleanup(func() { n.stop() })
	return n
}

func (n *node) member() Member { return Member{ID: n.id, URLs: []string{n.url}} }

func join(nodes ...*node) {
	var ms Membership
	for _, n := range nodes {
		ms.Members = append(ms.Members, n.member())
	}
	for _, n := range nodes {
		n.SetMembership(ms)
	}
}

// connected waits until all streams between two nodes are up.
func connected(t *testing.T, a, b *node) {
	t.Helper()
	wait.For(t, "streams", func() bool { return a.full(b.id) && b.full(a.id) })
}

func (n *node) full(id uint64) bool {
	for _, st := range n.Status() {
		if st.ID == id {
			return st.Reading == 2 && st.Writing == 2
		}
	}
	return false
}

// files keeps databases in memory.
type files struct {
	mu     sync.Mutex
	saved  map[uint64][]byte
	images map[uint64]*image
	gate   chan struct{} // SaveDB waits for a token before each read, when not nil
	open   int
	once   bool  // an image is withdrawn when it is first used
	room   int64 // SaveDB refuses a larger announced size, when not 0
}

func newFiles() *files {
	return &files{saved: map[uint64][]byte{}, images: map[uint64]*image{}}
}

func (f *files) SaveDB(index uint64, r io.Reader) (int64, error) {
	f.mu.Lock()
	room := f.room
	f.mu.Unlock()
	if sized, ok := r.(interface{ Size() int64 }); ok && room > 0 && sized.Size() > room {
		return 0, io.ErrShortWrite
	}
	var b bytes.Buffer
	n, err := io.Copy(&b, r)
	if err != nil {
		return n, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.saved[index] == nil {
		f.saved[index] = b.Bytes()
	}
	return n, nil
}

func (f *files) get(index uint64) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.saved[index]
}

type image struct {
	f    *files
	data []byte
}

func (f *files) hold(index uint64, data []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.images[index] = &image{f, data}
}

func (f *files) Image(index uint64) (Image, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	im, ok := f.images[index]
	if ok {
		f.open++
	}
	if f.once {
		delete(f.images, index)
	}
	return im, ok
}

func (im *image) Size() int64 { return int64(len(im.data)) }
func (im *image) WriteTo(w io.Writer) (int64, error) {
	written := int64(0)
	for b := im.data; len(b) > 0; {
		n, err := w.Write(b[:min(len(b), 10_000)])
		written += int64(n)
		if err != nil {
			return written, err
		}
		b = b[n:]
	}
	return written, nil
}

func (im *image) Close() error {
	im.f.mu.Lock()
	defer im.f.mu.Unlock()
	im.f.open--
	return nil
}

// Messages as raft makes them.

func msgApp(from, to, term, index uint64, commit uint64, datas ...string) *raftpb.Message {
	m := &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), From: new(from), To: new(to), Term: new(term), LogTerm: new(term),
		Index: new(index), Commit: new(commit),
	}
	for i, d := range datas {
		m.Entries = append(m.Entries, wire.NewEntry(raftpb.EntryNormal, term, index+1+uint64(i), []byte(d)))
	}
	return m
}

func msgBeat(from, to, term uint64) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(from), To: new(to), Term: new(term)}
}

func msgProp(from, to uint64, datas ...string) *raftpb.Message {
	m := &raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(from), To: new(to)}
	for _, d := range datas {
		m.Entries = append(m.Entries, &raftpb.Entry{Data: []byte(d)})
	}
	return m
}

func msgSnap(from, to, index uint64) *raftpb.Message {
	return &raftpb.Message{
		Type: raftpb.MsgSnap.Enum(), From: new(from), To: new(to), Term: new(uint64(3)),
		Snapshot: &raftpb.Snapshot{
			Data: []byte("{}"), Metadata: &raftpb.SnapshotMetadata{Index: new(index), Term: new(uint64(3))},
		},
	}
}

func list(ms ...*raftpb.Message) []*raftpb.Message { return ms }

var _ net.Listener = (*limitedListener)(nil)
