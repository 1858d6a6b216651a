package proxy

import (
	"fmt"
	"math"
	"time"

	"github.com/spf13/pflag"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"sluice/internal/connflags"
	"sluice/server/conn/tlsconfig"
)

// cluster is the way to the cluster, as the flags say.
type cluster struct {
	cert, key, ca string
	anyServer     bool // whatever its certificate
	answerMax     int  // bytes
	pingEvery     time.Duration
	pingMax       time.Duration
	pingIdle      bool
}

func (c *cluster) addFlags(fs *pflag.FlagSet) {
	fs.StringVar(&c.cert, "cert", "", "client certificate file for the cluster, without a Common Name")
	fs.StringVar(&c.key, "key", "", "key of --cert")
	fs.StringVar(&c.ca, "cacert", "", "CA file for verifying the cluster")
	fs.BoolVar(&c.anyServer, "insecure-skip-tls-verify", false, "do not check the cluster's certificates")
	fs.IntVar(&c.answerMax, "max-recv-bytes", math.MaxInt32, "maximum size of a response from the cluster, in bytes")
	fs.DurationVar(&c.pingEvery, "dial-keepalive-time", 0, "interval between pings to the cluster; 0 disables them")
	fs.DurationVar(&c.pingMax, "dial-keepalive-timeout", 20*time.Second, "timeout of a ping to the cluster")
	fs.BoolVar(&c.pingIdle, "permit-without-stream", false, "ping the cluster even when no call is open")
}

// tls is nil if no flag asks for it; endpoints that begin with https have TLS all the same.
func (c *cluster) tls(files *tlsconfig.Set) (*tlsconfig.Dialer, error) {
	if c.cert == "" && c.key == "" && c.ca == "" && !c.anyServer {
		return nil, nil
	}
	if err := checkPair(c.cert, c.key); err != nil {
		return nil, err
	}
	return files.AnonymousDialer(tlsconfig.Options{CertFile: c.cert, KeyFile: c.key, TrustedCAFile: c.ca}, c.anyServer)
}

func checkPair(cert, key string) error {
	if (cert == "") != (key == "") {
		return fmt.Errorf("KeyFile and CertFile must both be present[key: %s, cert: %s]", key, cert)
	}
	return nil
}

// config describes a client of the cluster. Making one does not wait for a connection.
func (c *cluster) config(
	endpoints []string, secure *tlsconfig.Dialer, requestMax int, log *zap.Logger,
) clientv3.Config {
	cfg := clientv3.Config{
		Endpoints: endpoints, Logger: log.Named("client"),
		DialKeepAliveTime: c.pingEvery, DialKeepAliveTimeout: c.pingMax, PermitWithoutStream: c.pingIdle,
		MaxCallSendMsgSize: requestMax, MaxCallRecvMsgSize: c.answerMax, DialOptions: dialOptions(requestMax, c.answerMax),
	}
	var setting connflags.TLSRequest
	if secure != nil {
		setting = "a TLS flag"
		cfg.TLS, cfg.DialOptions = secure.Config(), append(cfg.DialOptions, secure.EtcdOptions(endpoints)...)
	}
	if err := connflags.CheckEtcdClient(endpoints, setting); err != nil && connflags.ChoosesPlainHTTP(endpoints) {
		log.Warn(connflags.PlainHTTPWarning)
	} else if err != nil {
		log.Warn("calls with a password or token will fail", zap.Error(err))
		cfg.DialOptions = append(cfg.DialOptions, withholdCredentials(err)...)
	}
	return cfg
}

// dialOptions make the proxy find a cluster soon after it is back, and ask another member when one fails with a read.
func dialOptions(requestMax, answerMax int) []grpc.DialOption {
	again := backoff.DefaultConfig
	again.BaseDelay, again.MaxDelay = 50*time.Millisecond, 2*time.Second
	return []grpc.DialOption{
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: again, MinConnectTimeout: 5 * time.Second}),
		grpc.WithChainUnaryInterceptor(hideRefusedToken),
		grpc.WithDisableServiceConfig(), grpc.WithDefaultServiceConfig(serviceConfig),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(answerMax), grpc.MaxCallSendMsgSize(requestMax)),
	}
}

// serviceConfig spreads calls over the members. It names the methods that change nothing: done twice, they do no harm.
const serviceConfig = `{
	"loadBalancingConfig": [{"round_robin": {}}],
	"methodConfig": [{
		"name": [
			{"service": "etcdserverpb.KV", "method": "Range"}, {"service": "etcdserverpb.KV", "method": "RangeStream"},
			{"service": "etcdserverpb.Lease", "method": "LeaseTimeToLive"},
			{"service": "etcdserverpb.Lease", "method": "LeaseLeases"},
			{"service": "etcdserverpb.Cluster", "method": "MemberList"},
			{"service": "etcdserverpb.Auth", "method": "AuthStatus"},
			{"service": "etcdserverpb.Auth", "method": "UserGet"}, {"service": "etcdserverpb.Auth", "method": "UserList"},
			{"service": "etcdserverpb.Auth", "method": "RoleGet"}, {"service": "etcdserverpb.Auth", "method": "RoleList"}
		],
		"retryPolicy": {
			"maxAttempts": 5, "initialBackoff": "0.02s", "maxBackoff": "0.5s", "backoffMultiplier": 2,
			"retryableStatusCodes": ["UNAVAILABLE"]
		}
	}]
}`
