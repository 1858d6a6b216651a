// Package remote connects to a running cluster with etcdctl's connection flags.
package remote

import (
	"cmp"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/bench/command/flags"
	"sluice/internal/connflags"
)

// Options say how to reach a running cluster.
type Options struct {
	Endpoints      []string // URLs; none if the command starts its own members
	Prefix         string   // under which the benchmark creates its own prefix
	CommandTimeout time.Duration
	TLS            *tls.Config // nil without TLS flags
	Auth           clientv3.AuthConfig

	conn    connflags.Flags
	command []string // see etcdctlWords
}

// Register adds the flags to f.
func (o *Options) Register(f *flags.Set) {
	o.conn.Define(30*time.Second, f.Given).CopyToGoFlagSet(f.FlagSet)
	for alias, name := range connflags.Aliases {
		f.Func(alias, "", func(value string) error { return f.Set(name, value) })
	}
	f.Lookup("endpoints").Usage = "comma-separated client `URLs` of a running cluster to load; also --endpoint"
	f.StringVar(&o.Prefix, "prefix", "/sluice-bench/", "with --endpoints, create the unique key prefix under this `key`")
}

// TLSArgs returns the TLS flags that a printed command needs.
func (o *Options) TLSArgs() []string { return o.conn.TLSArgs() }

// Finish checks the parsed flags and, if there are endpoints, applies the ETCDCTL_ variables of the flags that were not
// given. ETCDCTL_ENDPOINTS is never read: a variable left in a shell must not send load to a production cluster.
func (o *Options) Finish(f *flags.Set, getenv func(string) string, stderr io.Writer) (err error) {
	if f.Given("endpoints") {
		err = o.load(getenv, stderr)
		o.command = o.etcdctlWords(getenv)
	} else {
		f.Visit(func(one *flag.Flag) {
			local := one.Name == "command-timeout" || one.Name == "timeout"
			if err == nil && (connflags.Has(one.Name) && !local || one.Name == "prefix") {
				err = fmt.Errorf("--%s requires --endpoints", one.Name)
			}
		})
		err = cmp.Or(err, o.conn.Check())
	}
	o.CommandTimeout = o.conn.Timeout
	return err
}

func (o *Options) load(getenv func(string) string, stderr io.Writer) (err error) {
	if err := cmp.Or(o.conn.ReadVariables(getenv), o.conn.Check()); err != nil {
		return err
	}
	o.Auth = clientv3.AuthConfig{Username: o.conn.User, Password: o.conn.Password, Token: o.conn.Token}
	if o.Auth.Password == "" {
		o.Auth.Username, o.Auth.Password, _ = strings.Cut(o.Auth.Username, ":")
	}
	switch {
	case (o.Auth.Username == "") != (o.Auth.Password == ""):
		return errors.New("give both a user and a password: --user NAME:PASSWORD, or --user with --password " +
			"or ETCDCTL_PASSWORD")
	case o.Auth.Username != "" && o.Auth.Token != "":
		return errors.New("give either --user or --auth-jwt-token")
	}
	if o.TLS, err = o.conn.TLS(stderr); err != nil {
		return err
	}
	for given := range strings.SplitSeq(o.conn.Endpoints, ",") {
		switch u, err := connflags.ParseEndpoint(given, o.TLS != nil); {
		case err != nil || u.Hostname() == "":
			return fmt.Errorf("invalid endpoint %q: expected HOST:PORT, http://HOST:PORT or https://HOST:PORT", given)
		case u.Port() == "":
			return fmt.Errorf("invalid endpoint %q: %s", given, connflags.NoPort)
		case !slices.Contains(o.Endpoints, u.String()):
			o.Endpoints = append(o.Endpoints, u.String())
		}
	}
	return nil
}

// Withheld says why the credentials may not go to one of the endpoints. It returns nil if they may, or there are none.
func (o *Options) Withheld(endpoints ...string) error {
	if o.Auth.Username == "" && o.Auth.Token == "" {
		return nil
	}
	for _, endpoint := range endpoints {
		u, err := connflags.ParseEndpoint(endpoint, o.TLS != nil)
		if err == nil {
			err = o.conn.TLSRequest(o.Endpoints).CheckCredentials(u)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (o *Options) connect(endpoints ...string) (*clientv3.Client, error) {
	cfg := clientv3.Config{
		Endpoints: endpoints, Logger: zap.NewNop(), TLS: o.TLS,
		DialKeepAliveTime: o.conn.KeepAliveTime, DialKeepAliveTimeout: o.conn.KeepAliveTimeout,
		DialTimeout: o.conn.DialTimeout, MaxCallSendMsgSize: 16 << 20,
	}
	if o.Withheld(endpoints...) == nil {
		cfg.Username, cfg.Password, cfg.Token = o.Auth.Username, o.Auth.Password, o.Auth.Token
	}
	if strings.HasPrefix(endpoints[0], "https:") {
		cfg.TLS = cmp.Or(o.TLS, new(tls.Config))
	}
	c, err := clientv3.New(cfg)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", strings.Join(endpoints, ","), err)
	}
	return c, nil
}
