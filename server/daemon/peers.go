package daemon

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/semaphore"

	"sluice/internal/httpmethod"
	"sluice/runtime/member"
	"sluice/runtime/start/compat"
	"sluice/server/config"
	"sluice/server/conn/socket"
	"sluice/server/daemon/joining"
	"sluice/server/memory"
	"sluice/server/web"
	"sluice/stages/replicate/peer"
	"sluice/stages/replicate/peer/ask"
	"sluice/tracing/tracer"
)

// network creates the peer transport.
func (d *Daemon) network(cfg member.NetworkConfig) (member.Network, error) {
	c := d.cfg
	t, err := peer.New(peer.Config{
		Local: cfg.MemberID, Cluster: cfg.ClusterID, URLs: c.AdvertisePeerURLs.Strings(),
		Version: config.Version, Sluice: config.Own, ElectionTimeout: c.Election,
		MinClusterVersion: compat.Oldest,
		TLSSource:         d.dialTLS, LocalAddr: d.localAddr(), Sockets: socket.Wrapper{}, Network: d.machine.Network,
		Inbox: cfg.Inbox, Images: cfg.Images, Databases: cfg.Databases, Expels: cfg.Expels, Lineage: cfg.Lineage,
		ControlBatches: int(c.Number("mailbox-peer-control")), LogBatches: int(c.Number("mailbox-peer-log")),
		// Raft keeps its in-flight appends within the share, but for the last one: 1 MiB of entries, or one request.
		LogBytesMax:     d.memory.Bytes(memory.PeerQueues) + 1<<20 + int64(c.RequestBytesMax),
		ControlBytesMax: d.memory.ForwardedBytes(int64(c.RequestBytesMax)),
		ReadTimeout:     c.RaftReadTimeout, WriteTimeout: c.RaftWriteTimeout, SnapshotKeep: snapshotKeep(c),
		Logger: d.log.Named("peer"), Metrics: d.metrics.Peers, Connected: d.peerClient.close,
	})
	if err != nil {
		return nil, err
	}
	for name, handle := range cfg.Answers {
		t.Handle(name, peerCallHandler(handle))
	}
	for name, handle := range cfg.Streams {
		t.Handle(name, peerStreamHandler(handle))
	}
	d.transport = t
	d.peerClient.hashes.Store(ask.New(d.askConfig(cfg.ClusterID)))
	return trackedTransport{t, cfg.ClusterID, &d.peerClient.receivers}, nil
}

// snapshotKeep converts --snapshot-keep for the transport, where 0 selects the default and a negative value disables
// it.
func snapshotKeep(c *config.Config) time.Duration {
	return cmp.Or(c.Duration("snapshot-keep"), -1)
}

// localAddr returns the source address for peer connections, or nil to let the system choose.
func (d *Daemon) localAddr() net.Addr {
	if host := localAddress(d.cfg); host != "" {
		return &net.TCPAddr{IP: net.ParseIP(host)}
	}
	return nil
}

// localAddress returns the first specific IP address among the advertised peer URLs, if SetMemberLocalAddr is
// enabled.
func localAddress(c *config.Config) string {
	if !c.FeatureGates.Enabled(config.GateSetMemberLocalAddr) {
		return ""
	}
	for _, u := range c.AdvertisePeerURLs {
		ip := net.ParseIP(u.Hostname())
		if ip != nil && !ip.IsUnspecified() && !ip.IsLoopback() {
			return ip.String()
		}
	}
	return ""
}

// peerHandler routes peer requests and raft connections.
func (d *Daemon) peerHandler() *http.ServeMux {
	raft := d.transport.Handler()
	mux := http.NewServeMux()
	mux.Handle("/", refuseMisdirected(d.member.ClusterID(), d.member.MemberID(), d.web.Peer(web.PeerConfig{
		ClusterID: d.member.ClusterID(),
		Side:      peerService{memberAdapter{d.member}, d.clients, d.cfg.RequestTimeout()}, Raft: raft,
	})))
	mux.Handle("/sluice/", raft)
	if d.joining != nil {
		mux.Handle(joining.Path, peerCallHandler(d.joining.Handle))
	}
	return mux
}

// Limits for each kind of peer call.
const (
	peerCallBytesMax     = 1 << 20
	peerCallsInFlightMax = 4
	peerCallQueueTimeout = time.Second
)

// peerCallHandler serves one kind of peer call with bounded size and concurrency.
func peerCallHandler(handle func(request []byte) ([]byte, error)) http.Handler {
	inflight := semaphore.NewWeighted(peerCallsInFlightMax)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, ok := readPeerRequest(w, r)
		if !ok {
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), peerCallQueueTimeout)
		defer cancel()
		if inflight.Acquire(ctx, 1) != nil {
			http.Error(w, tracer.ErrBusy.Error(), http.StatusServiceUnavailable)
			return
		}
		defer inflight.Release(1)
		response, err := handle(request)
		switch {
		case errors.Is(err, tracer.ErrBusy):
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		case err != nil:
			http.Error(w, err.Error(), http.StatusBadRequest)
		default:
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(response) // fails only if the peer has gone
		}
	})
}

// readPeerRequest returns the body of a peer's POST. Otherwise it responds with an error and returns false.
func readPeerRequest(w http.ResponseWriter, r *http.Request) (body []byte, ok bool) {
	if !httpmethod.Only(http.MethodPost, w, r) {
		return nil, false
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, peerCallBytesMax))
	if err != nil {
		http.Error(w, "error reading body", http.StatusBadRequest)
		return nil, false
	}
	return body, true
}
