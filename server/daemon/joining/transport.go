// Package joining is the daemon's part of --initial-cluster-state=auto: its settings, its peer requests, and the pages
// of a member that has no data yet. The decisions are in runtime/start/join.
package joining

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"

	"sluice/internal/sleep"
	"sluice/runtime/start/join"
	"sluice/server/access/redact"
	"sluice/server/config"
	"sluice/stages/replicate/peer/dial"
)

// Path is where members with auto respond. Unlike the other peer calls, it needs no cluster ID.
const Path = "/sluice/join"

const (
	responseBytesMax = 1 << 20
	urlsBytesMax     = 1 << 10
)

// Transport is the transport of join.Options.
type Transport struct {
	Client  *dial.Client // must keep no idle connections, because addresses are reused
	Timeout time.Duration
	// Listen serves the member's URLs while it has no data, and the peer URLs with fallback for other paths than Path.
	Listen func(ctx context.Context, fallback http.Handler) error

	handle atomic.Pointer[func([]byte) ([]byte, error)] // written by Serve, read by the peer servers
}

// Exchange sends request to all urls at once.
func (t *Transport) Exchange(ctx context.Context, urls []string, request []byte) []join.Reply {
	replies := make([]join.Reply, len(urls))
	var calls sync.WaitGroup
	for i, url := range urls {
		calls.Go(func() {
			var err error
			if replies[i], err = t.ask(ctx, url, request); err != nil {
				replies[i] = join.Reply{Err: errors.New(redact.Text(err.Error()))}
			}
		})
	}
	calls.Wait()
	return replies
}

var errNotFound = errors.New("the server at this address is not a member's peer port")

func (t *Transport) ask(ctx context.Context, url string, request []byte) (reply join.Reply, err error) {
	if reply.Body, _, err = t.send(ctx, http.MethodPost, url, Path, request); !errors.Is(err, errNotFound) {
		return reply, err
	}
	list, header, err := t.send(ctx, http.MethodGet, url, "/members", nil)
	if err != nil {
		return reply, err
	}
	reply.ClusterID, err = strconv.ParseUint(header.Get("X-Etcd-Cluster-Id"), 16, 64)
	if err != nil || json.Unmarshal(list, &reply.Members) != nil {
		return reply, errNotFound
	}
	return reply, nil
}

func (t *Transport) send(ctx context.Context, method, url, path string, body []byte) ([]byte, http.Header, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	r, err := dial.Request(ctx, method, url, path)
	if err != nil {
		return nil, nil, err
	}
	if len(body) > 0 {
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	}
	resp, err := t.Client.Do(r)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	body, err = io.ReadAll(io.LimitReader(resp.Body, responseBytesMax))
	switch resp.StatusCode {
	case http.StatusOK:
		return body, resp.Header, err
	case http.StatusNotFound:
		return nil, nil, errNotFound
	}
	return nil, nil, fmt.Errorf("%s: %.100q", resp.Status, bytes.TrimSpace(body))
}

// Serve sets the function behind Handle.
func (t *Transport) Serve(handle func([]byte) ([]byte, error)) { t.handle.Store(&handle) }

// Handle responds to a request at Path. It follows Serve.
func (t *Transport) Handle(request []byte) ([]byte, error) { return (*t.handle.Load())(request) }

// Waiting starts listening. It refuses Raft's requests, but reports their senders.
func (t *Transport) Waiting(ctx context.Context, dialed func(urls []string)) error {
	return t.Listen(ctx, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if sender := r.Header.Get("X-Peerurls"); len(sender) <= urlsBytesMax {
			if urls, err := types.NewURLs(strings.Split(sender, ",")); err == nil {
				dialed(urls.StringSlice())
			}
		}
		w.Header().Set("X-Server-Version", config.Version) // or the peer would report an incompatible member
		w.Header().Set("Connection", "close")
		http.Error(w, "member has no data", http.StatusServiceUnavailable)
	}))
}

// Pause waits for d.
func (*Transport) Pause(ctx context.Context, d time.Duration) error {
	sleep.For(ctx, d)
	return context.Cause(ctx)
}
