//go:build long

package deploy

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"sluice/server/config"
)

// standIn is what a release offers to installers of etcd.
type standIn struct {
	dist  string // the output of the release command
	image string // the root directory of the image that replaces etcd's
}

// installer describes how a tool runs etcd, as read from its source. The tool itself does not run. In the templates,
// $NAME stands for a value of node.variables.
type installer struct {
	name string
	// install returns a directory with etcd, etcdctl and etcdutl.
	install func(*testing.T, standIn) string

	flags, environment string // separated by white space
	file               string // written to $DATA/config
	plaintext          bool
	probes             []string // URLs that must report health

	learner bool // a new member joins as a learner, and is promoted
	noJoin  bool // the settings cannot describe a joining member

	auth         bool // authentication is enabled
	bareRestart  bool // a restart passes no --initial-cluster
	oneClientURL bool // all members advertise the same client URL
}

const (
	addressFlags = ` --name=$NAME --listen-client-urls=$CLIENT --advertise-client-urls=$ADVERTISED
		--listen-peer-urls=$PEER --initial-advertise-peer-urls=$PEER `
	tlsFlags = ` --client-cert-auth=true --trusted-ca-file=$PKI/ca --cert-file=$PKI/cert --key-file=$PKI/key
		--peer-client-cert-auth=true --peer-trusted-ca-file=$PKI/ca --peer-cert-file=$PKI/cert --peer-key-file=$PKI/key `
	clusterFlags = ` --data-dir=$DATA --initial-cluster=$CLUSTER --initial-cluster-state=$STATE `
)

// installers are the tools whose settings the release's archive and image are tested with.
var installers = []installer{
	{
		name: "Kubespray", install: unpackEtcdArchive,
		environment: `ETCD_NAME=$NAME ETCD_DATA_DIR=$DATA
			ETCD_LISTEN_CLIENT_URLS=$CLIENT ETCD_ADVERTISE_CLIENT_URLS=$CLIENT
			ETCD_LISTEN_PEER_URLS=$PEER ETCD_INITIAL_ADVERTISE_PEER_URLS=$PEER
			ETCD_INITIAL_CLUSTER=$CLUSTER ETCD_INITIAL_CLUSTER_STATE=$STATE ETCD_INITIAL_CLUSTER_TOKEN=k8s_etcd
			ETCD_HEARTBEAT_INTERVAL=250 ETCD_ELECTION_TIMEOUT=5000 ETCD_AUTO_COMPACTION_RETENTION=8 ETCD_METRICS=basic
			ETCD_PROXY=off ETCD_ENABLE_V2=true ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=True
			ETCD_CLIENT_CERT_AUTH=true ETCD_TRUSTED_CA_FILE=$PKI/ca ETCD_CERT_FILE=$PKI/cert ETCD_KEY_FILE=$PKI/key
			ETCD_PEER_CLIENT_CERT_AUTH=True ETCD_PEER_TRUSTED_CA_FILE=$PKI/ca
			ETCD_PEER_CERT_FILE=$PKI/cert ETCD_PEER_KEY_FILE=$PKI/key
			ETCDCTL_ENDPOINTS=$CLIENT ETCDCTL_CACERT=$PKI/ca ETCDCTL_CERT=$PKI/cert ETCDCTL_KEY=$PKI/key`,
	},
	{
		name: "RKE2", install: useImage, learner: true, probes: []string{"$METRICS/health?serializable=true"},
		flags: "--config-file=$DATA/config",
		file: `name: $NAME
data-dir: $DATA
listen-client-urls: $CLIENT
advertise-client-urls: $CLIENT
listen-client-http-urls: $HTTP
listen-metrics-urls: $METRICS
listen-peer-urls: $PEER
initial-advertise-peer-urls: $PEER
initial-cluster: $CLUSTER
initial-cluster-state: $STATE
client-transport-security: {client-cert-auth: true, trusted-ca-file: $PKI/ca, cert-file: $PKI/cert, key-file: $PKI/key}
peer-transport-security: {client-cert-auth: true, trusted-ca-file: $PKI/ca, cert-file: $PKI/cert, key-file: $PKI/key}
heartbeat-interval: 500
election-timeout: 5000
snapshot-count: 10000
logger: zap
log-outputs: [stderr]
socket-options: {reuse-address: true, reuse-port: true}
experimental-initial-corrupt-check: true
experimental-watch-progress-notify-interval: 5000000000
`,
	},
	{
		name: "k0s", install: unpackEtcdArchive, oneClientURL: true,
		flags: addressFlags + tlsFlags + clusterFlags + `--log-level=info --enable-pprof=false --tls-min-version=TLS1.2
			--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
			--auth-token=jwt,pub-key=$PKI/jwt.pub,priv-key=$PKI/jwt.key,sign-method=RS512,ttl=10m`,
	},
	{
		name: "Talos", install: useImage, bareRestart: true, learner: true,
		flags: addressFlags + tlsFlags + clusterFlags + `--experimental-initial-corrupt-check=true
			--experimental-compact-hash-check-enabled=true --experimental-watch-progress-notify-interval=5s`,
	},
	{
		name: "etcd-operator", install: useImage, plaintext: true, learner: true, flags: addressFlags,
		environment: "ETCD_DATA_DIR=$DATA ETCD_INITIAL_CLUSTER=$CLUSTER ETCD_INITIAL_CLUSTER_STATE=$STATE",
	},
	{
		name: "Kamaji", install: useImage, noJoin: true, auth: true,
		probes: []string{"$METRICS/health", "$METRICS/livez"},
		flags: addressFlags + tlsFlags + `--data-dir=$DATA --initial-cluster=$CLUSTER --initial-cluster-state=new
			--initial-cluster-token=kamaji --listen-metrics-urls=$METRICS --snapshot-count=10000
			--auto-compaction-mode=periodic --auto-compaction-retention=5m --quota-backend-bytes=8589934592`,
	},
}

// unpackEtcdArchive derives the names of the archive and of its directory from the version, and copies the programs
// out of it.
func unpackEtcdArchive(t *testing.T, release standIn) (bin string) {
	t.Helper()
	name, unpacked, bin := "etcd-v"+config.Version+"-linux-"+runtime.GOARCH, t.TempDir(), t.TempDir()
	run(t, unpacked, nil, "tar", "-xzf", filepath.Join(release.dist, name+".tar.gz"))
	top := filepath.Join(unpacked, name)
	run(t, top, nil, "cp", "-P", "etcd", "etcdctl", "etcdutl", bin)
	wantPrograms(t, bin, filepath.Join(top, "THIRD-PARTY-NOTICES"), "etcd", "etcdctl", "etcdutl")
	must(t, os.RemoveAll(top))
	return bin
}

func useImage(_ *testing.T, release standIn) string {
	return filepath.Join(release.image, "usr/local/bin")
}

// writeTokenKeys writes the key pair with which a member signs JSON web tokens.
func writeTokenKeys(t *testing.T, dir string) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	must(t, err)
	for name, block := range map[string]*pem.Block{
		"jwt.key": {Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)},
		"jwt.pub": {Type: "PUBLIC KEY", Bytes: public},
	} {
		write(t, filepath.Join(dir, name), string(pem.EncodeToMemory(block)))
	}
}
