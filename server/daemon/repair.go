package daemon

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"sluice/internal/text"
	"sluice/runtime/member"
	"sluice/server/config"
	"sluice/stages/replicate/peer/dial"
)

const (
	sluicePath      = "/sluice/"
	clusterIDHeader = "X-Etcd-Cluster-Id"
	// repairReadTimeout ends a download from a silent donor. A donor that is still preparing writes once a second.
	repairReadTimeout = 10 * time.Second
	refusalBytesMax   = 1024
)

// repairTransport speaks the peer protocol for a member that is under repair and has no transport yet.
type repairTransport struct {
	d      *Daemon
	client *dial.Client // keeps no idle connections
}

var _ member.RepairTransport = repairTransport{}

func (d *Daemon) newRepairTransport() repairTransport {
	return repairTransport{d, dial.New(dial.Config{
		TLSSource: d.dialTLS, Local: d.localAddr(), Timeout: dialExtra + d.cfg.Election,
		ReadTimeout: max(repairReadTimeout, d.cfg.RaftReadTimeout), Network: d.machine.Network,
	})}
}

// Request implements member.RepairTransport.
func (t repairTransport) Request(
	ctx context.Context, cluster, member uint64, base, name string, body []byte,
) (io.ReadCloser, error) {
	r, err := dial.Request(ctx, http.MethodPost, base, sluicePath+name)
	if err != nil {
		return nil, err
	}
	if len(body) > 0 {
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	}
	r.Header.Set(clusterIDHeader, text.Hex(cluster))
	r.Header.Set("X-Server-From", text.Hex(member))
	r.Header.Set("X-Server-Version", config.Version)
	r.Header.Set("X-Sluice-Version", config.Own)
	resp, err := t.client.Do(r)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusOK && resp.Header.Get(clusterIDHeader) == text.Hex(cluster) {
		return resp.Body, nil
	}
	refusal, _ := io.ReadAll(io.LimitReader(resp.Body, refusalBytesMax)) // the status is reported in any case
	_ = resp.Body.Close()
	return nil, fmt.Errorf("unexpected response %s: %q", resp.Status, bytes.TrimSpace(refusal))
}

// Serve implements member.RepairTransport. It also responds to liveness probes, so that a supervisor does not
// interrupt a long download.
func (t repairTransport) Serve(cluster uint64, calls map[string]func([]byte) ([]byte, error)) {
	peers := unavailableMux()
	for name, handle := range calls {
		handler := peerCallHandler(handle)
		peers.HandleFunc(sluicePath+name, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Connection", "close") // the caller may have meant the address's previous owner
			if r.Header.Get(clusterIDHeader) != text.Hex(cluster) {
				http.Error(w, "cluster ID mismatch", http.StatusPreconditionFailed)
				return
			}
			handler.ServeHTTP(w, r)
		})
	}
	t.d.peerMux.Store(peers)
	t.d.AcceptPeers()

	pages := unavailableMux()
	pages.Handle("GET /livez", textPage("ok\n"))
	pages.Handle("GET /metrics", textPage("# TYPE sluice_member_repairing gauge\nsluice_member_repairing 1\n"))
	t.d.serveMetrics(pages)
}

func unavailableMux() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		http.Error(w, "member is repairing its database", http.StatusServiceUnavailable)
	})
	return mux
}

func textPage(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = io.WriteString(w, text) // fails only if the client has gone
	}
}

// PeersVerified implements member.RepairTransport.
func (t repairTransport) PeersVerified() bool {
	c := t.d.cfg
	plaintext := slices.ContainsFunc(c.ListenPeerURLs, func(u url.URL) bool { return !config.Secure(u) })
	return !plaintext && (c.PeerTLS.TrustedCAFile != "" || c.PeerTLS.ClientCertAuth)
}

// peerStreamHandler serves one kind of peer request whose response has no size limit.
func peerStreamHandler(handle func(context.Context, []byte, io.Writer) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, ok := readPeerRequest(w, r)
		if !ok {
			return
		}
		w.Header().Set("Content-Type", "application/octet-stream")
		if handle(r.Context(), request, flushingWriter{r.Context(), w}) != nil {
			panic(http.ErrAbortHandler) // closes the connection, so that the response does not look complete
		}
	})
}

// flushingWriter sends each write at once, until ctx ends.
type flushingWriter struct {
	ctx context.Context
	w   http.ResponseWriter
}

func (f flushingWriter) Write(p []byte) (int, error) {
	if err := f.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := f.w.Write(p)
	if err == nil {
		err = http.NewResponseController(f.w).Flush()
	}
	return n, err
}
