package daemon

import (
	"context"
	"fmt"
	"net"
	goruntime "runtime"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"sluice/internal/meter"
	"sluice/internal/text"
	"sluice/runtime/member"
	"sluice/runtime/settings"
	"sluice/runtime/shares"
	"sluice/server/access/jwt"
	"sluice/server/admin"
	"sluice/server/config"
	"sluice/server/conn/clientconn"
	"sluice/server/conn/tlsconfig"
	"sluice/server/conn/unserved"
	"sluice/server/daemon/selfcheck"
	"sluice/server/memory"
	"sluice/server/rpc"
	"sluice/server/web"
	"sluice/stages/apply/auth"
	"sluice/stages/replicate/peer/ask"
)

// A JSON body may be this much larger than the request it encodes: it is base64 in text that may be escaped.
const (
	jsonBodyFactor     = 4
	jsonBodyExtraBytes = 1 << 20
)

// usesPEMKeys reports whether the JWT keys are in PEM format. An HMAC secret is the file's bytes, whatever they are.
func usesPEMKeys(c *config.Config) bool {
	return !strings.HasPrefix(c.TokenOptions["sign-method"], "HS")
}

// tokens returns the provider selected by --auth-token, or nil for simple tokens.
func (d *Daemon) tokens() (auth.Tokens, error) {
	switch d.cfg.TokenKind {
	case "":
		return auth.NoTokens{}, nil
	case "jwt":
		t, err := jwt.New(d.cfg.TokenOptions, time.Now)
		private, public := d.cfg.TokenOptions["priv-key"], d.cfg.TokenOptions["pub-key"]
		if err == nil && tlsconfig.Rereadable(private, public) {
			err = d.credentials.FollowKeys(private, public, usesPEMKeys(d.cfg), t.SetKeys)
		}
		if err != nil {
			return nil, fmt.Errorf("auth: invalid auth options: %w", err)
		}
		t.SetLogger(d.log)
		if unknown := jwt.Unknown(d.cfg.TokenOptions); len(unknown) > 0 {
			d.log.Warn("unknown JWT options", zap.Strings("keys", unknown))
		}
		return t, nil
	}
	d.log.Warn("simple token is not cryptographically signed")
	return nil, nil
}

// memberConfig returns the member's settings, including its peer transport and discovery.
func (d *Daemon) memberConfig() member.Config {
	cfg := memberConfig(d.cfg, d.log, d.metrics)
	d.peerClient = new(peerClient)
	d.peerClient.Client = ask.New(d.askConfig(0))
	cfg.Network, cfg.Neighbours, cfg.Tracer = d.network, d.peerClient, d.tracer
	d.settings = settings.New(settings.Config{
		Logger: d.log, Origin: d.origin, Ceilings: d.memory.Ceilings, Warning: d.settingWarning,
		RuleChanges: shares.Changes,
	})
	cfg.Settings, cfg.RepairTransport = d.settings, d.newRepairTransport()
	d.host.Neighbours, d.host.Requests = cfg.Neighbours, cfg.RepairTransport
	cfg.Conditions, cfg.Auto, cfg.Audit = &d.conditions, d.autoOptions(), d.host.Audit.Automatic
	cfg.Prefixes = d.host.Prefixes
	cfg.Clock, cfg.CPU, cfg.Events = d.machine.Clock, d.machine.CPU, d.events
	cfg.Disk, cfg.SegmentBytes = d.machine.Disk, d.machine.SegmentBytes
	sizeMember(&cfg, &d.memory)
	if d.cfg.EnableTracing && d.cfg.Trace.RingBytes == 0 {
		cfg.TrailBytes = min(cfg.TrailBytes, int(d.memory.Bytes(memory.Tracing)/trailsMax))
	}
	configureDiscovery(&cfg, d.cfg, net.DefaultResolver, d.log)
	return cfg
}

// buildServices creates the gRPC services, the JSON gateway and the HTTP handlers.
func (d *Daemon) buildServices(ctx context.Context) (err error) {
	c, m := d.cfg, memberAdapter{d.member}
	services := rpcConfig(c, d.log, d.metrics, d.tracer)
	services.Events, services.Defragments = d.events, workerOptions(c).Defragments()
	services.Requests, services.ResponseBytesMax = d.member.Requests(), d.memory.ResponseBytes
	if d.memory.Limit.Hard > 0 { // large requests are mostly pending writes, or about to become so
		services.IncomingBytesMax = d.member.PendingBytesMax
		services.ReadCeilingBytes = d.memory.ResponseBytes
		services.Writes = writeLimit(d.memory.RunningWritesBytes)
	}
	d.others = d.newOthersProbe()
	services.Ready, services.ServedElsewhere = d.member.Ready(), d.servedElsewhere
	services.ConnState, services.Shares = d.clientConnState, d.member.Shares
	services.Audit, services.BackupRole = d.host.Audit, c.Text("backup-role")
	services.MaintenanceRole, services.Clients = c.Text("maintenance-role"), d.loads
	if services.Handshake, err = d.watchClientFiles(); err != nil {
		return err
	}
	d.clients = rpc.New(services, d.member)
	d.reportConditions()
	d.settings.Add(slices.Concat(d.tunable(), d.export.settings())...)
	d.settings.Observe(d.export.update)
	d.metrics.Registry().MustRegister(memory.Collector(d.memoryUsage), ignoredGauge(d.cfg),
		selfcheck.Collector{Shared: d.sharedSettings, PeerURLMismatch: d.peerURLMismatch, Alarms: m.Alarms})
	pages := web.Config{
		Member: m, Metrics: d.metrics, Logger: d.log, Version: config.Version, RequestTimeout: c.RequestTimeout(),
		Pprof: PprofEnabled(c), CORS: c.CORS, HostWhitelist: c.HostWhitelist,
		LearnerServesReads: c.Bool("learner-serves-reads"), LowSpace: d.member.LowSpace, ServedElsewhere: d.servedElsewhere,
	}
	d.adminRoutes = d.adminConfig()
	d.serveFeatures(&pages)
	pages.Admin = d.host.Audit.HTTP(admin.Remote(d.adminRoutes))
	for _, u := range slices.Concat(c.AdvertiseClientURLs, c.AdvertisePeerURLs) {
		pages.AdvertisedHosts = append(pages.AdvertisedHosts, u.Hostname())
	}
	if pages.Pprof {
		d.log.Info("pprof is enabled", zap.String("path", "/debug/pprof"))
	}
	if c.EnableGateway {
		if d.local, err = d.clients.DialLocal(); err != nil {
			return fmt.Errorf("connect the gateway: %w", err)
		}
		pages.Gateway, err = web.NewGateway(ctx, web.GatewayConfig{
			Conn: d.host.Audit.GatewayConn(unserved.GatewayConn(clientconn.GatewayConn(d.local))), Logger: d.log,
			BodyBytesMax:   jsonBodyFactor*int64(c.RequestBytesMax) + jsonBodyExtraBytes,
			AuthEnabled:    func() bool { return c.ClientTLS.ClientCertAuth && m.AuthEnabled() },
			TxnOpsMax:      int(c.TxnOpsMax),
			StreamBytesMax: d.memory.ResponseBytes / 2, // joining a line's parts copies it
		})
		if err != nil {
			return err
		}
		pages.Gateway = d.host.Audit.Gateway(pages.Gateway)
	}
	d.web = web.New(pages)
	d.handler = d.roles().HTTP(unserved.Gateway(d.tracer, d.web.Client()))
	return nil
}

// setStaticMetrics sets the metrics that never change.
func (d *Daemon) setStaticMetrics() {
	x, id := d.metrics, text.Hex(d.member.MemberID())
	x.ServerVersion.WithLabelValues(config.Version).Set(1)
	x.Own.BuildInfo.WithLabelValues(config.Own, config.BuildID()).Set(1)
	x.GoVersion.WithLabelValues(goruntime.Version()).Set(1)
	x.ServerID.WithLabelValues(id).Set(1)
	x.Peers.Known.WithLabelValues(id, id).Set(1)
	_, _, quota := d.member.DBSize()
	x.QuotaBytes.Set(float64(quota))
	for _, g := range d.cfg.FeatureGates.All() {
		x.FeatureEnabled.WithLabelValues(g.Name, g.Stage).Set(meter.Bool(g.Enabled))
	}
}

// PprofEnabled reports whether the member serves profiles.
func PprofEnabled(cfg *config.Config) bool { return cfg.EnablePprof || cfg.LogLevel == "debug" }
