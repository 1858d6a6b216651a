package daemon

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/runtime/settings"
	"sluice/server/access/redact"
	"sluice/server/daemon/selfcheck"
	"sluice/stages/replicate/peer"
)

func (d *Daemon) peerURLs() (urls selfcheck.PeerURLs) {
	for _, s := range d.peers {
		urls.Listen = append(urls.Listen, withBoundPort(s.url, s.listener.Addr()))
	}
	if d.cfg.Origin("initial-advertise-peer-urls") != settings.FromDefault {
		urls.Advertised = d.cfg.AdvertisePeerURLs
	}
	for _, m := range d.member.Tables().Members.List() {
		if m.ID == d.member.MemberID() {
			urls.Stored = m.PeerURLs
		}
	}
	return urls
}

// peerURLMismatch describes stored peer URLs that do not lead to this member, or returns "".
func (d *Daemon) peerURLMismatch() string {
	urls := d.peerURLs()
	mismatch := urls.Mismatch()
	if mismatch == "" && d.undialled() {
		mismatch = urls.Stale()
	}
	return redact.Text(mismatch)
}

// undialled reports whether peers are running, and have had the time to dial this member, but none has.
func (d *Daemon) undialled() bool {
	links := d.transport.Status()
	running := func(l peer.Status) bool { return !l.Active.IsZero() && time.Since(l.Active) > 3*d.cfg.Election }
	return slices.ContainsFunc(links, running) && !slices.ContainsFunc(links, func(l peer.Status) bool { return l.Writing > 0 })
}

// checkPeerURL also gives the command that stores the advertised URLs, if the member listens at them.
func (d *Daemon) checkPeerURL() []condition.Condition {
	mismatch := d.peerURLMismatch()
	found := condition.If(mismatch != "", condition.PeerURL.Bad("{member} does not listen at its peer URL: %s. "+
		"Restart no other member until this is corrected.", mismatch))
	urls := d.peerURLs()
	stale := urls.Stale() != ""
	urls.Stored = urls.Advertised.Strings()
	if len(found) > 0 && stale && urls.Mismatch() == "" {
		found[0] = found[0].Run(fmt.Sprintf("etcdctl member update %x --peer-urls=%s",
			d.member.MemberID(), text.Quote(redact.Text(strings.Join(urls.Stored, ",")))))
	}
	return found
}

func (d *Daemon) warnPeerURLMismatch() {
	if mismatch := d.peerURLMismatch(); mismatch != "" {
		d.log.Warn("this member does not listen at its stored peer URL; correct it with etcdctl member update "+
			"before you restart another member", zap.String("mismatch", mismatch))
	}
}
