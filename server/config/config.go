package config

import (
	"time"

	"sluice/internal/clientapi"
	"sluice/runtime/settings"
)

// Defaults that etcd applies where a flag's value is 0 or empty, and limits of the checks.
const (
	DefaultName              = "default"
	DefaultListenPeerURLs    = "http://localhost:2380"
	DefaultListenClientURLs  = "http://localhost:2379"
	quotaBytesMax            = 8 << 30 // above, a warning
	requestBytesMaxSuggested = 10 << 20
	DefaultSnapshotCount     = 10_000
	DefaultCatchUpEntries    = 5_000
	progressIntervalMin      = 100 * time.Millisecond
	DefaultWarnUnary         = 300 * time.Millisecond
	electionMillisMax        = 50_000
	peerTimeoutMin           = 5 * time.Second
)

// Config holds every setting of a member. After Parse its values are effective and checked.
type Config struct {
	// Member.
	Name                   string
	DataDir                string // never empty: "<name>.etcd" when not given
	WALDir                 string // empty: <data-dir>/member/wal
	SnapshotCount          uint64
	SnapshotCatchUpEntries uint64
	SnapshotsMax           uint // 0 is unlimited
	WALsMax                uint // 0 is unlimited
	Heartbeat              time.Duration
	Election               time.Duration
	ElectionTickAdvance    bool // --initial-election-tick-advance
	PreVote                bool
	RaftReadTimeout        time.Duration
	RaftWriteTimeout       time.Duration
	ListenPeerURLs         URLs
	ListenClientURLs       URLs
	ListenClientHTTPURLs   URLs
	ListenMetricsURLs      URLs
	SocketReusePort        bool
	SocketReuseAddress     bool
	MemoryMlock            bool
	UnsafeNoFsync          bool
	ForceNewCluster        bool

	// Backend.
	QuotaBackendBytes               int64 // negative is unlimited
	BackendFreelistType             string
	BackendBatchInterval            time.Duration
	BackendBatchLimit               int
	BootstrapDefragThresholdMiB     uint // 0 is off
	CompactionBatchLimit            int
	CompactionSleepInterval         time.Duration
	AutoCompactionMode              string        // "periodic", "revision" or "quota"
	AutoCompactionRetention         time.Duration // in revision mode the number of revisions; 0 is off, except in quota mode
	AutoCompactionRetentionText     string        // as it was given
	CorruptCheckTime                time.Duration
	CompactHashCheckTime            time.Duration
	DowngradeCheckTime              time.Duration
	LearnersMax                     int
	StrictReconfigCheck             bool
	V2Deprecation                   string
	WarnApplyDuration               time.Duration
	WarnUnaryDuration               time.Duration
	WatchProgressNotifyInterval     time.Duration
	FeatureGates                    FeatureGates
	PeerSkipClientSANVerification   bool
	ClientSkipClientSANVerification bool // configuration file only

	// Cluster.
	AdvertisePeerURLs   URLs
	AdvertiseClientURLs URLs
	InitialCluster      string
	InitialClusterState string // "new", "existing" or "auto"
	InitialClusterToken string
	DiscoverySRV        string
	DiscoverySRVName    string
	Discovery           Discovery

	// Requests.
	TxnOpsMax                uint
	RequestBytesMax          uint
	ConcurrentStreamsMax     uint32
	KeepAliveMinTime         time.Duration // --grpc-keepalive-min-time
	KeepAliveInterval        time.Duration // --grpc-keepalive-interval; 0 is off
	KeepAliveTimeout         time.Duration // --grpc-keepalive-timeout; 0 is off
	EnableGateway            bool
	CORS                     []string // sorted; "*" allows all
	HostWhitelist            []string // sorted; "*" allows all
	AuthToken                string
	TokenKind                string            // as Prepare reads AuthToken: simple, jwt, or empty for none
	TokenOptions             map[string]string // likewise
	AuthTokenTTL             time.Duration
	BcryptCost               uint
	ClientTLS, PeerTLS       TLS
	ClientAutoTLS            bool
	PeerAutoTLS              bool
	SelfSignedCertValid      uint // years
	CipherSuites             []string
	TLSMinVersion            string
	TLSMaxVersion            string
	EnablePprof              bool
	Metrics                  string // "extensive" adds the gRPC handling histogram
	EnableTracing            bool
	TracingAddress           string
	TracingServiceName       string
	TracingInstanceID        string
	TracingSamplesPerMillion int

	// Logging.
	Logger          string
	LogLevel        string
	LogFormat       string
	LogOutputs      []string
	LogRotation     bool
	LogRotationJSON string

	// Sluice's own. Most have no field: their rows in the settings table declare them, and they are read by name.
	Mailboxes            Mailboxes
	RaftUncommittedBytes uint64
	RaftLogBytes         int64 // 0: the stage's default
	ValueCacheBytes      int64 // 0: the stage's default
	ReadBudgetBytes      int64 // 0: the stage's default
	WatchWindowBytes     int64 // 0: the stage's default
	RevokesPerSecondMax  int
	Trace                Trace
	AdmissionShares      string   // as package runtime/shares reads them
	Tune                 []string // name=value: of settings that can be changed while the member runs
	ConfigFile           string
	Origins              map[string]settings.Origin // of what was given, by the flag's name
	Ignored              []IgnoredSetting           // unusable variables and file keys

	// The Helm chart sets these through variables that older images ignore.
	Founded           bool // the cluster has existed, so the state auto may join it but not found it again
	ExactRootPassword bool // the password file's final newline is part of the password

	SinglePort      bool               // no listen-client-http-urls were given: gRPC and HTTP share the client URLs
	QuotaIsDefault  bool               // quota-backend-bytes was 0
	explicitCluster bool               // initial-cluster is not the default
	firstStateErr   error              // see checkFirstState and dropProtections
	ignoredDirs     []ignoredDir       // see checkIgnoredDirs
	scalars         map[string]*scalar // the settings without a field; read-only after Parse
}

// Trace are Sluice's own settings of tracing.
type Trace struct {
	Slow, Queued              time.Duration     // a request that takes longer, or is queued longer, is told of; 0 is off
	Exporter                  string            // grpc or http
	TLS                       bool              // towards the collector; files turn it on
	CAFile, CertFile, KeyFile string            // empty: the system's authorities, no certificate
	Headers                   map[string]string // of every export
	SpanQueue                 int               // spans; 0: the exporter's default
	SpansPerSecond            int               // of sampled requests
	RingBytes                 int               // of each kind of stamp; 0: the default
	IgnoreParent              bool              // OTEL_TRACES_SAMPLER is not parent-based
	Environment               map[string]string // the OTEL_* variables; they may hold secrets
}

// The ways to a collector.
const (
	ExporterGRPC = "grpc"
	ExporterHTTP = "http"
)

// Mailboxes are the capacities of the stages' mailboxes in messages; 0 means the stage's default.
type Mailboxes struct {
	Propose, System, Replicate, Persist, Apply, Watch, Expire, Backend int
	// PeerControl and PeerLog are for each other member: all but log entries, and log entries.
	PeerControl, PeerLog int
}

// TLS names the files and rules of one side's transport security.
type TLS struct {
	CertFile, KeyFile             string
	ClientCertFile, ClientKeyFile string // identity when this server dials; empty: CertFile, KeyFile
	TrustedCAFile                 string
	CRLFile                       string
	ClientCertAuth                bool
	AllowedCNs                    []string
	AllowedHostnames              []string
}

// Empty reports whether no server certificate is configured.
func (t TLS) Empty() bool { return t.CertFile == "" && t.KeyFile == "" }

// RequestTimeout bounds a request that has no nearer deadline of its own, and each step of a shutdown.
func (c *Config) RequestTimeout() time.Duration { return clientapi.RequestTimeout(c.Election) }

// IsNewCluster reports whether an empty data directory founds a cluster instead of joining one.
func (c *Config) IsNewCluster() bool { return c.InitialClusterState == "new" }
