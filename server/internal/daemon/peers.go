package daemon

import (
	"net"
	"net/http"
	"time"

	"sluice/runtime"
	"sluice/server/config"
	"sluice/server/web"
	"sluice/stages/replicate/peer"
	"sluice/stages/replicate/peer/ask"
)

// network makes the connections to the other members.
func (d *Daemon) network(cfg runtime.NetworkConfig) (runtime.Network, error) {
	c := d.cfg
	t, err := peer.New(peer.Config{
		Local: cfg.MemberID, Cluster: cfg.ClusterID, URLs: c.AdvertisePeerURLs.Strings(),
		Version: config.Version, Sluice: config.Own, ElectionTimeout: c.Election,
		TLS: d.dialTLS, LocalAddr: d.localAddr(),
		Inbox: cfg.Inbox, Images: cfg.Images, Databases: cfg.Databases,
		ControlBatches: c.Mailboxes.PeerControl, LogBatches: c.Mailboxes.PeerLog, SnapshotKeep: snapshotKeep(c),
		Logger: d.log.Named("peer"), Metrics: d.metrics.Peers,
	})
	if err != nil {
		return nil, err
	}
	for name, answer := range cfg.Answers {
		t.Handle(name, answering(answer))
	}
	d.transport = t
	d.asking.hashes.Store(ask.New(d.askConfig(cfg.ClusterID)))
	return t, nil
}

// snapshotKeep is the transport's setting, to which 0 is its default and less than 0 never.
func snapshotKeep(c *config.Config) time.Duration {
	if c.SnapshotKeep == 0 {
		return -1
	}
	return c.SnapshotKeep
}

// localAddr is the source address of connections to other members, nil for the system's choice: with the gate,
// that of the first advertised peer URL.
func (d *Daemon) localAddr() net.Addr {
	if host := localAddress(d.cfg); host != "" {
		return &net.TCPAddr{IP: net.ParseIP(host)}
	}
	return nil
}

// localAddress is the address of the first advertised peer URL that has one and is not loopback, if the gate
// asks for it.
func localAddress(c *config.Config) string {
	if !c.FeatureGates.Enabled(config.GateSetMemberLocalAddr) {
		return ""
	}
	for _, u := range c.AdvertisePeerURLs {
		ip := net.ParseIP(u.Hostname())
		if ip != nil && !ip.IsUnspecified() {
			return ip.String()
		}
	}
	return ""
}

// peerHandler serves the peer URLs: what other members ask, and their raft connections.
func (d *Daemon) peerHandler() http.Handler {
	raft := d.transport.Handler()
	mux := http.NewServeMux()
	mux.Handle("/", d.web.Peer(web.PeerConfig{
		ClusterID: d.member.ClusterID(), Side: peerSide{memberAdapter{d.member}, d.clients, d.cfg.RequestTimeout()}, Raft: raft,
	}))
	mux.Handle("/sluice/", raft)
	return mux
}
