package gateway

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"sluice/runtime/address"
	"sluice/server/access/redact"
	"sluice/server/cli/subprogram"
)

// Verb is the first argument that means this package.
const Verb = "gateway"

// options are what the flags say.
type options struct {
	discovery subprogram.Discovery
	listen    string
	retry     time.Duration
	caFile    string
}

func (o *options) addFlags(fs *pflag.FlagSet) {
	o.discovery.AddFlags(fs)
	fs.StringVar(&o.listen, "listen-addr", "127.0.0.1:23790", "address to listen on")
	fs.DurationVar(&o.retry, "retry-delay", time.Minute, "interval between retries of a failed endpoint")
	fs.StringVar(&o.caFile, "trusted-ca-file", "", "CA file for verifying endpoints found by --discovery-srv")
}

// Command returns the verb. ready tells the init system that connections are accepted.
func Command(ready func(*zap.Logger)) *cobra.Command {
	var o options
	return subprogram.Command{
		Name: Verb, Short: "Forward TCP connections to a cluster.",
		Long: "forward TCP connections to an etcd cluster", Start: "start the gateway", Flags: o.addFlags,
		Run: func(s subprogram.Session) error {
			s.Log.Info("Running: ", zap.Strings("args", redact.Args(os.Args)))
			return o.run(s, ready)
		},
	}.Build()
}

func (o *options) run(s subprogram.Session, ready func(*zap.Logger)) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if o.retry <= 0 {
		return fmt.Errorf("--retry-delay must be greater than 0 (set to %s)", o.retry)
	}
	targets, err := o.discovery.Targets(o.caFile, s.Log)
	if err != nil {
		return err
	}
	if len(targets) == 0 {
		return errors.New("no endpoints found")
	}
	if _, _, err := net.SplitHostPort(o.listen); err != nil {
		return fmt.Errorf("failed to validate listen address: %s", o.listen)
	}
	var addresses []string
	var list []*endpoint
	for _, t := range targets {
		target, err := addressOf(ctx, t.URL, o.listen)
		if err != nil {
			return err
		}
		addresses = append(addresses, target)
		list = append(list, &endpoint{address: target, priority: t.Priority, weight: t.Weight})
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", o.listen)
	if err != nil {
		return err
	}
	g := newGateway(l, list, o.retry, s.Log)
	ready(s.Log)
	s.Log.Info("ready to proxy client requests", zap.Strings("endpoints", addresses))
	var running errgroup.Group
	running.Go(func() error {
		defer cancel()
		return g.run(ctx)
	})
	s.Wait(ctx)
	cancel()
	return running.Wait()
}

// addressOf returns host:port of an endpoint, which may be a URL. One that leads back to the gateway's own address is
// refused: every connection would make others without end.
func addressOf(ctx context.Context, endpoint, listen string) (string, error) {
	target, shown := endpoint, redact.Value("endpoints", endpoint)
	if strings.Contains(endpoint, "://") {
		u, err := url.Parse(address.UnbracketIPv4(endpoint))
		if err != nil && shown != endpoint { // the cause may quote a part of the password
			return "", fmt.Errorf("error parsing endpoint %q", shown)
		}
		if err != nil {
			return "", fmt.Errorf("error parsing endpoint %q: %w", endpoint, err)
		}
		target = u.Host
	}
	host, port, err := net.SplitHostPort(target)
	if err != nil {
		return "", fmt.Errorf("error parsing endpoint %q", shown)
	}
	addresses, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return "", fmt.Errorf("failed to resolve endpoint host: %s: %w", host, err)
	}
	for _, a := range addresses {
		if address.HostPort(net.JoinHostPort(a, port)) == address.HostPort(listen) {
			return "", fmt.Errorf("SRV or endpoint (%s->%s) should not resolve to the gateway listen addr (%s)",
				target, net.JoinHostPort(a, port), listen)
		}
	}
	return target, nil
}
