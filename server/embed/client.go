package embed

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// NewClient returns a client that calls the member within the process, without a socket or TLS. Close it before the
// member. It does not follow a restart.
//
// cfg supplies options such as a user name and password, and may be empty. It must not set Endpoints or TLS. The client
// has no special permissions: with authentication enabled, it needs a user like any other. Its calls wait until the
// member is ready, and all go to this member, even those that name an endpoint, such as Status and Defragment.
func (m *Member) NewClient(cfg clientv3.Config) (*clientv3.Client, error) {
	if len(cfg.Endpoints) > 0 || cfg.TLS != nil || cfg.AutoSyncInterval != 0 {
		return nil, errors.New("an in-process client takes no Endpoints, TLS or AutoSyncInterval")
	}
	select {
	case <-m.done:
		return nil, cmp.Or(m.err, ErrClosed)
	default:
	}
	if cfg.Logger == nil && cfg.LogConfig == nil {
		cfg.Logger = m.cfg.Logger.Named("client")
	}
	cfg.Endpoints = []string{"in-process"}
	cfg.DialOptions = append(slices.Clip(cfg.DialOptions),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return m.daemon.DialMemory(ctx) }))
	c, err := clientv3.New(cfg)
	if err != nil {
		return nil, err
	}
	// The default would dial the endpoint that a call names, with TLS if that is its scheme.
	c.Maintenance = clientv3.NewMaintenanceFromMaintenanceClient(
		clientv3.RetryMaintenanceClient(c, c.ActiveConnection()), c)
	return c, nil
}
