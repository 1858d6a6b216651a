// Parseconfig runs etcd's own configuration parser on many inputs in one process.
//
// It first prints a description of etcd's settings. Then it reads one input per line and prints one result per line,
// all as JSON. etcd exits on some invalid inputs, so the caller must treat an exit as a rejection and start again.
// It creates files in the working directory.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	_ "unsafe" // for go:linkname

	"go.etcd.io/etcd/client/pkg/v3/logutil"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/pkg/v3/featuregate"
	"go.etcd.io/etcd/pkg/v3/netutil"
	"go.etcd.io/etcd/server/v3/embed"
	_ "go.etcd.io/etcd/server/v3/etcdmain"
)

// config mirrors the first fields of etcdmain.config, which is not exported. Check it when etcd's version changes.
type config struct {
	embed.Config
	flags *flag.FlagSet
}

//go:linkname newConfig go.etcd.io/etcd/server/v3/etcdmain.newConfig
func newConfig() *config

//go:linkname parse go.etcd.io/etcd/server/v3/etcdmain.(*config).parse
func parse(c *config, args []string) error

type description struct {
	Flags, FileKeys []string
	DefaultHost     string
}

type input struct {
	Args, Env []string
	File      []byte // written to config.yaml
}

type result struct {
	Error  string
	Values map[string]string // by flag name
}

func main() {
	out, in := json.NewEncoder(os.Stdout), json.NewDecoder(os.Stdin)
	logutil.DefaultZapLoggerConfig.Sampling = nil // its counters dominate the cost of parsing
	os.Stdout = os.Stderr                         // for --log-outputs=stdout
	d := description{FileKeys: fileKeys(reflect.TypeFor[embed.Config](), "")}
	newConfig().flags.VisitAll(func(f *flag.Flag) { d.Flags = append(d.Flags, f.Name) })
	d.DefaultHost, _ = netutil.GetDefaultHost() // empty without a default route
	must(out.Encode(d))
	for in.More() {
		var next input
		must(in.Decode(&next))
		must(out.Encode(run(next)))
	}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// fileKeys returns the dotted paths of the fields that have a JSON name.
func fileKeys(t reflect.Type, prefix string) (keys []string) {
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		inner := f.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		switch {
		case name == "" || name == "-":
		case inner.Kind() == reflect.Struct:
			keys = append(keys, fileKeys(inner, prefix+name+".")...)
		default:
			keys = append(keys, prefix+name)
		}
	}
	return keys
}

func run(in input) (r result) {
	defer func() {
		if p := recover(); p != nil {
			r = result{Error: fmt.Sprint("panic: ", p)}
		}
	}()
	os.Clearenv()
	for _, pair := range in.Env {
		name, value, _ := strings.Cut(pair, "=")
		must(os.Setenv(name, value))
	}
	if in.File != nil {
		must(os.WriteFile("config.yaml", in.File, 0o600))
	}
	c := newConfig()
	c.flags.SetOutput(io.Discard)
	c.flags.Usage = func() { panic("usage error") } // parse would exit
	defaultCluster := c.InitialCluster
	if err := parse(c, in.Args); err != nil {
		return result{Error: err.Error()}
	}
	_, _ = c.UpdateDefaultClusterFromName(defaultCluster) // etcd only logs the error
	return result{Values: values(c)}
}

// values reads the parsed configuration. Flags that are not bound to a field of it are read from the field.
func values(c *config) map[string]string {
	v := map[string]string{}
	c.flags.VisitAll(func(f *flag.Flag) { v[f.Name] = f.Value.String() })
	for name, list := range map[string][]string{
		"listen-peer-urls":             types.URLs(c.ListenPeerUrls).StringSlice(),
		"listen-client-urls":           types.URLs(c.ListenClientUrls).StringSlice(),
		"listen-client-http-urls":      types.URLs(c.ListenClientHttpUrls).StringSlice(),
		"listen-metrics-urls":          types.URLs(c.ListenMetricsUrls).StringSlice(),
		"initial-advertise-peer-urls":  types.URLs(c.AdvertisePeerUrls).StringSlice(),
		"advertise-client-urls":        types.URLs(c.AdvertiseClientUrls).StringSlice(),
		"cors":                         slices.Sorted(maps.Keys(c.CORS)),
		"host-whitelist":               slices.Sorted(maps.Keys(c.HostWhitelist)),
		"discovery-endpoints":          c.DiscoveryCfg.Endpoints,
		"client-cert-allowed-cn":       c.ClientTLSInfo.AllowedCNs,
		"client-cert-allowed-hostname": c.ClientTLSInfo.AllowedHostnames,
		"peer-cert-allowed-cn":         c.PeerTLSInfo.AllowedCNs,
		"peer-cert-allowed-hostname":   c.PeerTLSInfo.AllowedHostnames,
		"cipher-suites":                c.CipherSuites,
		"log-outputs":                  c.LogOutputs,
	} {
		v[name] = fmt.Sprintf("%q", list)
	}
	d := c.DiscoveryCfg
	for name, value := range map[string]any{
		"initial-cluster-state": c.ClusterState, "v2-deprecation": c.V2Deprecation,
		"max-concurrent-streams":              c.MaxConcurrentStreams,
		"client-skip-client-san-verification": c.ClientTLSInfo.SkipClientSANVerify,

		"discovery-cert": d.Secure.Cert, "discovery-key": d.Secure.Key, "discovery-cacert": d.Secure.Cacert,
		"discovery-server-name": d.Secure.ServerName, "discovery-insecure-transport": d.Secure.InsecureTransport,
		"discovery-insecure-skip-tls-verify": d.Secure.InsecureSkipVerify,

		"discovery-user": d.Auth.Username, "discovery-password": d.Auth.Password, "discovery-auth-token": d.Auth.Token,
		"discovery-max-request-bytes": d.MaxCallSendMsgSize, "discovery-max-recv-bytes": d.MaxCallRecvMsgSize,
	} {
		v[name] = fmt.Sprint(value)
	}
	var enabled []string
	for gate := range c.ServerFeatureGate.(featuregate.MutableFeatureGate).GetAll() {
		if c.ServerFeatureGate.Enabled(gate) {
			enabled = append(enabled, string(gate))
		}
	}
	slices.Sort(enabled)
	v["feature-gates"] = strings.Join(enabled, ",")
	return v
}
