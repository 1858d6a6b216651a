// Package ask is the client for what members ask each other beside raft: versions, members, leases, hashes. Each
// question goes to the URLs of one member, in turn from the one that answered last, until one of them answers;
// what the answer is does not matter for that, only that it came.
//
// Rule: contract/disk-and-peer.md sections 11.9 and 13.
package ask

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"sluice/internal/sockets"
	"sluice/stages/replicate/peer/dial"
)

// answerBytesMax bounds an answer: a list of members, a lease with its keys.
const answerBytesMax = 64 << 20

// promotionsMax is how many promotions are in flight at once. The leader makes them one at a time.
const promotionsMax = 2

var (
	// ErrNoAnswer is returned when no URL answered; the error holds what each one gave.
	ErrNoAnswer = errors.New("ask: no response from peer")
	// ErrLeaseNotFound: the leader knows no such lease.
	ErrLeaseNotFound = errors.New("ask: lease not found")
	// ErrNotLeader: the member that was asked about a lease does not lead.
	ErrNotLeader = errors.New("ask: not a primary lessor")
	// ErrMemberNotFound: no such member.
	ErrMemberNotFound = errors.New("ask: member not found")
	// ErrNotLearner: only a learner can be promoted.
	ErrNotLearner = errors.New("ask: not a learner")
	// ErrNotReady: the learner is not in sync with the leader.
	ErrNotReady = errors.New("ask: learner is not ready")
	// ErrFutureRevision and ErrCompacted: the member has no hash at the revision.
	ErrFutureRevision = errors.New("ask: revision is in the future")
	ErrCompacted      = errors.New("ask: revision is compacted")
	// ErrTimeout: the member answered that it took too long there.
	ErrTimeout = errors.New("ask: request timed out on the peer")
)

// StatusError is an answer other than 200. It wraps one of the errors above if it means that.
type StatusError struct {
	Code int
	Text string // of the body, trimmed
	err  error
}

// Error shows code and text.
func (e *StatusError) Error() string {
	return fmt.Sprintf("ask: %d %s: %s", e.Code, http.StatusText(e.Code), e.Text)
}

// Unwrap is the meaning, nil if there is none.
func (e *StatusError) Unwrap() error { return e.err }

// Config of a client.
type Config struct {
	Cluster uint64      // this member's cluster; 0 before it is known, then Hash cannot be asked
	TLS     *tls.Config // for https and unixs URLs, nil for none
	Local   net.Addr    // source address, nil for the system's choice
	Timeout time.Duration

	TLSSource dial.TLSSource  // if set, replaces TLS
	Network   sockets.Network // nil is the system's

	// Receivers may be nil. With it, requests name their receiver, and any other Sluice member refuses them.
	Receivers interface {
		// At returns the IDs of the member that has a peer URL, or zeros.
		At(url string) (cluster, member uint64)
	}
}

// Client asks. Any number of goroutines may use it.
type Client struct {
	cfg       Config
	http      *dial.Client
	promoting chan struct{} // a semaphore: clients choose how many promotions are forwarded, and each takes a connection
	begin     sync.Map      // of a member with several URLs, by its first: the place of the one to ask first

	reconnected atomic.Pointer[time.Time] // see mayReconnect
}

// New makes a client. Config.Timeout limits the dial; 0 is the default of package dial.
func New(cfg Config) *Client {
	dialing := dial.Config{
		TLS: cfg.TLS, TLSSource: cfg.TLSSource, Timeout: cfg.Timeout, Local: cfg.Local, KeepIdle: true,
		Network: cfg.Network,
	}
	return &Client{cfg: cfg, http: dial.New(dialing), promoting: make(chan struct{}, promotionsMax)}
}

// Close drops the kept connections. Later requests open new ones.
func (c *Client) Close() { c.http.Close() }

// reconnectInterval limits how often a refusal drops the kept connections. After a change of leader, every renewal in
// flight is refused, and each retry would otherwise make a new handshake.
const reconnectInterval = time.Second

func (c *Client) mayReconnect() bool {
	last := c.reconnected.Load()
	return (last == nil || time.Since(*last) >= reconnectInterval) && c.reconnected.CompareAndSwap(last, new(time.Now()))
}

// question is one request without its URL.
type question struct {
	method, path string
	header       [2]string // name, value; "" none
	body         []byte
	kind         string // of the body
	once         bool   // it changes something or costs much: it is not under way on two URLs at a time
	anyReceiver  bool   // it asks who is at the URL
}

// urlPatience is how long a URL may be silent before the member's next one is asked as well.
const urlPatience = 250 * time.Millisecond

// answer is what a URL has said.
type answer struct {
	code   int
	body   []byte
	header http.Header
}

// ask puts q to the URLs in turn; the first answer counts, whatever its status.
func (c *Client) ask(ctx context.Context, urls []string, q question) (body []byte, header http.Header, err error) {
	if len(urls) == 0 {
		return nil, nil, fmt.Errorf("%w: no URL", ErrNoAnswer)
	}
	known, _ := c.begin.Load(urls[0])
	begin, _ := known.(int)
	prefer := func(i int) {
		if len(urls) > 1 {
			c.begin.Store(urls[0], (begin+i)%len(urls))
		}
	}
	patience := urlPatience
	if q.once {
		patience = math.MaxInt64
	}
	a, err := First(ctx, len(urls), patience, func(ctx context.Context, i int) (answer, error) {
		base := urls[(begin+i)%len(urls)]
		a, err := c.askOne(ctx, base, q)
		if err != nil {
			return a, fmt.Errorf("%s: %w", base, err)
		}
		prefer(i)
		return a, nil
	})
	switch {
	case err != nil:
		if q.once { // the first may have taken all the time
			prefer(1)
		}
		return nil, nil, fmt.Errorf("%w: %w", ErrNoAnswer, err)
	case a.code != http.StatusOK:
		err = refusal(a.code, strings.TrimSpace(string(a.body)))
		// This is the only sign that an etcd member has taken over the leader's address.
		if errors.Is(err, ErrNotLeader) && c.mayReconnect() {
			c.Close()
			prefer(1)
		}
		return nil, nil, err
	}
	return a.body, a.header, nil
}

func (c *Client) askOne(ctx context.Context, base string, q question) (answer, error) {
	r, err := dial.Request(ctx, q.method, base, q.path)
	if err != nil {
		return answer{}, err
	}
	if q.body != nil {
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(q.body)), int64(len(q.body))
		r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(q.body)), nil }
		r.Header.Set("Content-Type", q.kind)
	}
	if q.header[0] != "" {
		r.Header.Set(q.header[0], q.header[1])
	}
	if c.cfg.Receivers != nil && !q.anyReceiver {
		if cluster, member := c.cfg.Receivers.At(base); member != 0 {
			r.Header.Set("X-Etcd-Cluster-Id", strconv.FormatUint(cluster, 16))
			r.Header.Set("X-Raft-To", strconv.FormatUint(member, 16))
		}
	}
	resp, err := c.http.Do(r)
	if err != nil {
		return answer{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, answerBytesMax+1))
	if err != nil {
		return answer{}, fmt.Errorf("read response: %w", err)
	}
	if len(body) > answerBytesMax {
		return answer{}, fmt.Errorf("response exceeds %d bytes", answerBytesMax)
	}
	if resp.StatusCode == http.StatusPreconditionFailed && bytes.HasPrefix(body, []byte("to field mismatch")) {
		return answer{}, errors.New("another member has this address")
	}
	return answer{resp.StatusCode, body, resp.Header}, nil
}

// refusal gives an answer's text its meaning.
func refusal(code int, text string) error {
	e := &StatusError{Code: code, Text: text}
	for _, known := range []struct {
		code int // 0: any
		text string
		err  error
	}{
		{http.StatusNotFound, "lease not found", ErrLeaseNotFound},
		{0, "not a primary lessor", ErrNotLeader},
		{http.StatusNotFound, "ID not found", ErrMemberNotFound},
		{http.StatusNotFound, "not found in cluster", ErrMemberNotFound},
		{http.StatusPreconditionFailed, "in sync with leader", ErrNotReady},
		{http.StatusPreconditionFailed, "can only promote a learner member", ErrNotLearner},
		{http.StatusBadRequest, "future revision", ErrFutureRevision},
		{http.StatusBadRequest, "has been compacted", ErrCompacted},
		{http.StatusRequestTimeout, "", ErrTimeout},
	} {
		if (known.code == 0 || known.code == code) && strings.Contains(text, known.text) {
			e.err = known.err
			break
		}
	}
	return e
}

func decode(body []byte, into any) error {
	if err := json.Unmarshal(body, into); err != nil {
		return fmt.Errorf("ask: decode response: %w", err)
	}
	return nil
}

// Version returns the server and the cluster version that a member reports; cluster is "not_decided" while it
// has none.
func (c *Client) Version(ctx context.Context, urls []string) (server, cluster string, err error) {
	body, _, err := c.ask(ctx, urls, question{method: http.MethodGet, path: "/version"})
	if err != nil {
		return "", "", err
	}
	var v struct {
		Server  string `json:"etcdserver"`
		Cluster string `json:"etcdcluster"`
	}
	if err := decode(body, &v); err != nil {
		return "", "", err
	}
	return v.Server, v.Cluster, nil
}

// Member is a member as another member lists it.
type Member struct {
	ID         uint64   `json:"id"`
	PeerURLs   []string `json:"peerURLs"`
	IsLearner  bool     `json:"isLearner,omitempty"`
	Name       string   `json:"name,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
}

// Cluster returns the cluster id and the members that a member knows, at least one.
func (c *Client) Cluster(ctx context.Context, urls []string) (id uint64, members []Member, err error) {
	body, header, err := c.ask(ctx, urls, question{method: http.MethodGet, path: "/members", anyReceiver: true})
	if err != nil {
		return 0, nil, err
	}
	if err := decode(body, &members); err != nil {
		return 0, nil, err
	}
	if len(members) == 0 {
		return 0, nil, errors.New("ask: the list of members is empty")
	}
	if id, err = strconv.ParseUint(header.Get("X-Etcd-Cluster-Id"), 16, 64); err != nil {
		return 0, nil, fmt.Errorf("ask: parse cluster ID in response: %w", err)
	}
	return id, members, nil
}

// DowngradeEnabled says whether a member knows of a downgrade.
func (c *Client) DowngradeEnabled(ctx context.Context, urls []string) (bool, error) {
	body, _, err := c.ask(ctx, urls, question{method: http.MethodGet, path: "/downgrade/enabled"})
	if err != nil {
		return false, err
	}
	enabled, err := strconv.ParseBool(strings.TrimSpace(string(body)))
	if err != nil {
		return false, fmt.Errorf("ask: decode response: %w", err)
	}
	return enabled, nil
}

const protobuf = "application/protobuf"

// Renew has the leader renew a lease, and returns its TTL in seconds. ErrLeaseNotFound, ErrNotLeader.
func (c *Client) Renew(ctx context.Context, urls []string, id int64) (ttl int64, err error) {
	b, err := proto.Marshal(&pb.LeaseKeepAliveRequest{ID: id})
	if err != nil {
		return 0, err
	}
	body, _, err := c.ask(ctx, urls, question{method: http.MethodPost, path: "/leases", body: b, kind: protobuf})
	if err != nil {
		return 0, err
	}
	var resp pb.LeaseKeepAliveResponse
	if err := proto.Unmarshal(body, &resp); err != nil {
		return 0, fmt.Errorf("ask: decode response: %w", err)
	}
	if resp.ID != id {
		return 0, fmt.Errorf("ask: response is for lease %x, expected %x", resp.ID, id)
	}
	return resp.TTL, nil
}

// TimeToLive asks the leader for the granted and the remaining seconds of a lease. ErrLeaseNotFound, ErrNotLeader.
func (c *Client) TimeToLive(ctx context.Context, urls []string, id int64) (granted, remaining int64, err error) {
	inner, err := proto.Marshal(&pb.LeaseTimeToLiveRequest{ID: id})
	if err != nil {
		return 0, 0, err
	}
	b := protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), inner)
	body, _, err := c.ask(ctx, urls, question{method: http.MethodPost, path: "/leases/internal", body: b, kind: protobuf})
	if err != nil {
		return 0, 0, err
	}
	resp, err := timeToLive(body)
	if err != nil {
		return 0, 0, err
	}
	if resp.ID != id {
		return 0, 0, fmt.Errorf("ask: response is for lease %x, expected %x", resp.ID, id)
	}
	return resp.GrantedTTL, resp.TTL, nil
}

// timeToLive reads the response in field 1.
func timeToLive(b []byte) (*pb.LeaseTimeToLiveResponse, error) {
	resp := &pb.LeaseTimeToLiveResponse{}
	for len(b) > 0 {
		num, typ, n := protowire.ConsumeField(b)
		if n < 0 {
			return nil, fmt.Errorf("ask: decode response: %w", protowire.ParseError(n))
		}
		if num == 1 && typ == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(b)
			inner, _ := protowire.ConsumeBytes(b[tag:])
			if err := proto.Unmarshal(inner, resp); err != nil {
				return nil, fmt.Errorf("ask: decode response: %w", err)
			}
		}
		b = b[n:]
	}
	return resp, nil
}

// Promote has a member, the leader or one that forwards to it, promote a learner. token is the caller's, "" without
// one. ErrMemberNotFound, ErrNotLearner, ErrNotReady, ErrTimeout.
func (c *Client) Promote(ctx context.Context, urls []string, id uint64, token string) (members []Member, err error) {
	select {
	case c.promoting <- struct{}{}:
		defer func() { <-c.promoting }()
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrNoAnswer, ctx.Err())
	}
	q := question{method: http.MethodPost, path: "/members/promote/" + strconv.FormatUint(id, 10), once: true}
	if token != "" {
		q.header = [2]string{"Authorization", token}
	}
	body, _, err := c.ask(ctx, urls, q)
	if err != nil {
		return nil, err
	}
	if err := decode(body, &members); err != nil {
		return nil, err
	}
	return members, nil
}

// Hash is another member's HashKV. Revision is its current one.
type Hash struct {
	Revision, HashRevision, CompactRevision int64
	Hash                                    uint32
}

// HashKV asks a member for the hash of its keys at rev, 0 for its current one. ErrFutureRevision, ErrCompacted.
func (c *Client) HashKV(ctx context.Context, urls []string, rev int64) (Hash, error) {
	request := struct {
		Revision int64 `json:"revision,omitempty"`
	}{rev}
	b, err := json.Marshal(request)
	if err != nil {
		return Hash{}, err
	}
	body, _, err := c.ask(ctx, urls, question{
		method: http.MethodGet, path: "/members/hashkv", body: b, kind: "application/json", once: true,
		header: [2]string{"X-Etcd-Cluster-Id", strconv.FormatUint(c.cfg.Cluster, 16)},
	})
	if err != nil {
		return Hash{}, err
	}
	var h struct {
		Header struct {
			Revision int64 `json:"revision"`
		} `json:"header"`
		Hash            uint32 `json:"hash"`
		CompactRevision int64  `json:"compact_revision"`
		HashRevision    int64  `json:"hash_revision"`
	}
	if err := decode(body, &h); err != nil {
		return Hash{}, err
	}
	return Hash{h.Header.Revision, h.HashRevision, h.CompactRevision, h.Hash}, nil
}
