package daemon

import (
	"fmt"
	goruntime "runtime"
	"strings"

	"go.uber.org/zap"

	"sluice/runtime/settings"
	"sluice/server/access/redact"
	"sluice/server/config"
)

// logStart writes every effective setting in one line, under etcd's keys. derived holds the sizes that follow
// from the memory limit.
//
// Rule: contract/operations.md 6.2.
func logStart(c *config.Config, derived map[string]int64, log *zap.Logger, initialized bool) {
	memberDir := c.DataDir + "/member"
	retention := fmt.Sprint(c.AutoCompactionRetention)
	d := c.Discovery
	token := c.InitialClusterToken
	if d.Token != "" { // it has replaced the cluster token
		token = redact.Hidden
	}
	fields := []zap.Field{
		zap.String("etcd-version", config.Version), zap.String("git-sha", config.BuildID()),
		zap.String("go-version", goruntime.Version()), zap.String("go-os", goruntime.GOOS),
		zap.String("go-arch", goruntime.GOARCH), zap.Int("max-cpu-set", goruntime.GOMAXPROCS(0)),
		zap.Int("max-cpu-available", goruntime.NumCPU()), zap.Bool("member-initialized", initialized),
		zap.String("name", c.Name), zap.String("data-dir", c.DataDir), zap.String("wal-dir", c.WALDir),
		zap.String("wal-dir-dedicated", c.WALDir), zap.String("member-dir", memberDir),
		zap.Bool("force-new-cluster", c.ForceNewCluster), zap.Stringer("heartbeat-interval", c.Heartbeat),
		zap.Stringer("election-timeout", c.Election),
		zap.Bool("initial-election-tick-advance", c.ElectionTickAdvance),
		zap.Uint64("snapshot-count", c.SnapshotCount), zap.Uint("max-wals", c.WALsMax),
		zap.Uint("max-snapshots", c.SnapshotsMax), zap.Uint64("snapshot-catchup-entries", c.SnapshotCatchUpEntries),
		zap.Strings("initial-advertise-peer-urls", c.AdvertisePeerURLs.Strings()),
		zap.Strings("listen-peer-urls", c.ListenPeerURLs.Strings()),
		zap.Strings("advertise-client-urls", c.AdvertiseClientURLs.Strings()),
		zap.Strings("listen-client-urls", c.ListenClientURLs.Strings()),
		zap.Strings("listen-metrics-urls", c.ListenMetricsURLs.Strings()), zap.String("local-address", localAddress(c)),
		zap.Strings("cors", c.CORS), zap.Strings("host-whitelist", c.HostWhitelist),
		zap.String("initial-cluster", redact.Value("initial-cluster", c.InitialCluster)),
		zap.String("initial-cluster-state", c.InitialClusterState),
		zap.String("initial-cluster-token", token),
		zap.Int64("quota-backend-bytes", c.QuotaBackendBytes), zap.Uint("max-request-bytes", c.RequestBytesMax),
		zap.Uint32("max-concurrent-streams", c.ConcurrentStreamsMax), zap.Bool("pre-vote", c.PreVote),
		zap.Stringer("feature-gates", c.FeatureGates), zap.Bool("initial-corrupt-check", false),
		zap.Stringer("corrupt-check-time-interval", c.CorruptCheckTime),
		zap.Stringer("compact-check-time-interval", c.CompactHashCheckTime),
		zap.String("auto-compaction-mode", c.AutoCompactionMode), zap.String("auto-compaction-retention", retention),
		zap.String("auto-compaction-interval", retention),
		zap.String("discovery-token", redact.Value("discovery-token", d.Token)),
		zap.String("discovery-endpoints", redact.Value("discovery-endpoints", strings.Join(d.Endpoints, ","))),
		zap.Stringer("discovery-dial-timeout", d.DialTimeout),
		zap.Stringer("discovery-request-timeout", d.RequestTimeout),
		zap.Stringer("discovery-keepalive-time", d.KeepAliveTime),
		zap.Stringer("discovery-keepalive-timeout", d.KeepAliveTimeout),
		zap.Bool("discovery-insecure-transport", d.InsecureTransport),
		zap.Bool("discovery-insecure-skip-tls-verify", d.InsecureSkipTLSVerify),
		zap.String("discovery-cert", d.CertFile), zap.String("discovery-key", d.KeyFile),
		zap.String("discovery-cacert", d.CAFile), zap.String("discovery-user", d.User),
		zap.Stringer("downgrade-check-interval", c.DowngradeCheckTime), zap.Int("max-learners", c.LearnersMax),
		zap.String("v2-deprecation", c.V2Deprecation), zap.String("sluice-version", config.Own),
		zap.Any("mailboxes", c.Mailboxes),
	}
	log.Info("starting an etcd server", append(fields, extensionFields(c, derived)...)...)
}

// extensionFields returns a log field for each of Sluice's own settings, except secrets.
func extensionFields(c *config.Config, derived map[string]int64) (fields []zap.Field) {
	for _, group := range settings.Table() {
		for _, s := range group.Specs {
			size, isDerived := derived[s.Name]
			switch {
			case !group.Extension || s.Secret:
			case isDerived:
				fields = append(fields, zap.Int64(s.Name, size))
			case s.Type == settings.Bool:
				fields = append(fields, zap.Bool(s.Name, c.Bool(s.Name)))
			case s.Type.Numeric() && s.Type != settings.Duration:
				fields = append(fields, zap.Int64(s.Name, c.Number(s.Name)))
			default:
				fields = append(fields, zap.String(s.Name, redact.Value(s.Name, c.Text(s.Name))))
			}
		}
	}
	return fields
}

// logStartError logs why the member cannot start. It omits the stack trace, which would suggest a bug.
func (d *Daemon) logStartError(message string, err error) {
	d.log.WithOptions(zap.AddStacktrace(zap.PanicLevel), zap.AddCallerSkip(1)).Error(message, zap.Error(err))
}
