package daemon

import (
	"hash/crc32"
	"strings"
	"time"

	"go.uber.org/zap"

	"sluice/runtime"
	"sluice/runtime/settings"
	"sluice/server/internal/daemon/selfcheck"
	"sluice/server/internal/findings"
	"sluice/server/internal/redact"
	"sluice/tracing"
)

// features returns the state of this member's configuration and optional features, including the quotas' prefixes.
func (d *Daemon) features() *findings.Features {
	now, quotas := time.Now(), runtime.Quotas(d.member)
	counters := map[string]float64{
		"exported": tracing.Value(d.metrics.Trace.SpansExported), "unexported": tracing.Value(d.metrics.Trace.ExportFailures),
		"unlogged": float64(d.logDropped()),
	}
	for _, q := range quotas {
		counters["quota "+q.Prefix] = float64(q.Exceeded)
	}
	rose := d.rises.Observe(now, counters)
	f := &findings.Features{
		Shared: d.sharedSettings(), PeerURLMismatch: d.peerURLMismatch(),
		ExportFailing: rose["unexported"].After(rose["exported"]), LogDropping: !rose["unlogged"].IsZero(),
	}
	for _, q := range quotas {
		f.Quotas = append(f.Quotas, findings.PrefixQuota{
			Rule: q.Rule, Prefix: q.Prefix, Keys: q.Keys, KeysMax: q.KeysMax, Bytes: q.LiveBytes, BytesMax: q.BytesMax,
			WarnOnly: q.WarnOnly, Exceeded: !rose["quota "+q.Prefix].IsZero(),
		})
	}
	for _, s := range d.credentials.States() {
		c := findings.Credential{File: s.File, Failing: s.Failing, Until: s.Until}
		if !s.Until.IsZero() {
			c.Left, c.Lifetime = s.Until.Sub(now).Round(time.Second).Seconds(), s.Until.Sub(s.From).Seconds()
		}
		f.Credentials = append(f.Credentials, c)
	}
	return f
}

// sharedSettings returns a checksum of each setting that must be the same on all members. The values stay private,
// because rules name keys.
func (d *Daemon) sharedSettings() []findings.SharedSetting {
	sum := func(value string) uint32 { return crc32.ChecksumIEEE([]byte(value)) }
	shares, _ := d.settings.Get(findings.SharesSetting)
	learners, _ := d.cfg.Effective("max-learners")
	return []findings.SharedSetting{
		{Name: findings.SharesSetting, Checksum: sum(shares)}, {Name: "max-learners", Checksum: sum(learners)},
		{Name: "archive-url", Checksum: sum(strings.TrimRight(d.cfg.Text("archive-url"), "/"))},
	}
}

// peerURLMismatch describes stored peer URLs at which this member does not listen, or returns "".
func (d *Daemon) peerURLMismatch() string {
	var urls selfcheck.PeerURLs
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
	return redact.Text(urls.Mismatch())
}

func (d *Daemon) warnPeerURLMismatch() {
	if mismatch := d.peerURLMismatch(); mismatch != "" {
		d.log.Warn("this member does not listen at its stored peer URL; correct it with etcdctl member update "+
			"before you restart another member", zap.String("mismatch", mismatch))
	}
}
