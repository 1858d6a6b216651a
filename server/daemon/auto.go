package daemon

import (
	"context"
	"net/http"

	"sluice/runtime/start/join"
	"sluice/server/daemon/joining"
	"sluice/stages/replicate/peer/dial"
)

// autoOptions sets up --initial-cluster-state=auto, or returns nil without it.
func (d *Daemon) autoOptions() *join.Options {
	if !joining.Enabled(d.cfg) {
		return nil
	}
	timeout := dialExtra + d.cfg.Election
	d.joining = &joining.Transport{
		Client: dial.New(dial.Config{
			TLSSource: d.dialTLS, Local: d.localAddr(), Timeout: timeout, Network: d.machine.Network,
		}),
		Timeout: timeout, Listen: d.serveWhileEmpty,
	}
	return joining.Options(d.cfg, d.joining)
}

// serveWhileEmpty makes all listeners respond before there is a member. The data directory is locked.
func (d *Daemon) serveWhileEmpty(ctx context.Context, fallback http.Handler) error {
	peers := http.NewServeMux()
	peers.Handle("/", fallback)
	peers.Handle(joining.Path, peerCallHandler(d.joining.Handle))
	d.peerMux.Store(peers)
	d.AcceptPeers()

	pages := d.whileJoining(nil)
	d.serveMetrics(pages)
	for _, e := range d.endpoints {
		e.ServeEarly(pages)
	}
	if err := d.listenAdmin(ctx); err != nil {
		return err
	}
	d.serveAdmin(pages)
	return nil
}

// serveWhileJoining makes the client ports respond to probes if the member has restarted before it had joined.
func (d *Daemon) serveWhileJoining() {
	if d.member.Joining() {
		for _, e := range d.endpoints {
			e.ServeEarly(d.whileJoining(nil))
		}
	}
}

// whileJoining lets next serve, except for the pages that explain a member that is still joining.
func (d *Daemon) whileJoining(next http.Handler) http.Handler {
	return joining.Pages(d.cfg.Name, &d.conditions, next)
}
