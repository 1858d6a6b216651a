package remote

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"sluice/bench/load/builtin"
	"sluice/bench/process"
	"sluice/internal/connflags"
	"sluice/internal/text"
)

const (
	// quotaShareMax is the share of the quota that the database may reach during a benchmark.
	quotaShareMax = 0.8
	// prefixRandomChars gives a prefix 60 random bits.
	prefixRandomChars = 12
)

// Member is the member behind one of the endpoints.
type Member struct {
	ID        uint64
	Name, URL string
}

// Connect opens conns connections, spread over the endpoints, and chooses a unique prefix. It writes nothing.
func (o *Options) Connect(ctx context.Context, conns int) (*builtin.Session, []Member, error) {
	prefix := o.Prefix + strings.ToLower(rand.Text()[:prefixRandomChars]) + "/"
	s := &builtin.Session{Prefix: prefix, Timeout: o.CommandTimeout, Etcdctl: o.command}
	s.Dial = func() (*clientv3.Client, error) { return o.connect(o.Endpoints...) }
	members, err := o.open(ctx, s, conns)
	if err != nil {
		s.Close()
		return nil, nil, err
	}
	return s, members, nil
}

// ConnectToRead returns a client of the first endpoint, for a user who may read the keys below Prefix.
func (o *Options) ConnectToRead(ctx context.Context) (*clientv3.Client, []Member, error) {
	members, err := o.identify(ctx, "read", cmp.Or(o.Prefix, "\x00")) // counting all keys would delay etcd's writes
	if err != nil {
		return nil, nil, err
	}
	c, err := o.connect(o.Endpoints[0])
	return c, members, err
}

func (o *Options) open(ctx context.Context, s *builtin.Session, conns int) (members []Member, err error) {
	if members, err = o.identify(ctx, "read and write", s.Prefix, clientv3.WithPrefix()); err != nil {
		return nil, err
	}
	if s.Cluster, err = o.connect(o.Endpoints...); err != nil {
		return nil, err
	}
	for i := range conns {
		c, err := o.connect(o.Endpoints[i%len(o.Endpoints)])
		if err != nil {
			return nil, err
		}
		s.Conns = append(s.Conns, c)
	}
	call, cancel := context.WithTimeout(ctx, o.CommandTimeout)
	defer cancel()
	if list, err := s.Cluster.MemberList(call); err == nil { // without permission, URLs stand in for the names
		for _, listed := range list.Members {
			if i := slices.IndexFunc(members, func(m Member) bool { return m.ID == listed.ID }); i >= 0 {
				members[i].Name = text.Printable(listed.Name)
			}
		}
	}
	return members, ctx.Err()
}

// probe returns the reason why an endpoint is unreachable. The etcd client would retry and report only a timeout.
func (o *Options) probe(ctx context.Context, endpoint string) error {
	scheme, address, _ := strings.Cut(endpoint, "://")
	transport := insecure.NewCredentials()
	if scheme == "https" {
		transport = credentials.NewTLS(cmp.Or(o.TLS, new(tls.Config)))
	}
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(transport))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // nothing is in flight
	call, cancel := context.WithTimeout(ctx, o.conn.DialTimeout)
	defer cancel()
	_, err = grpc_health_v1.NewHealthClient(conn).Check(call, &grpc_health_v1.HealthCheckRequest{})
	asked := connflags.Probe{URL: &url.URL{Scheme: scheme, Host: address}, TLS: o.TLS}
	switch status.Code(err) {
	case codes.Unavailable:
		cause := strings.Trim(strings.TrimPrefix(status.Convert(err).Message(), "connection error: desc = "), `"`)
		return asked.Explain(ctx, errors.New(cause))
	case codes.Unimplemented: // also gRPC's code for HTTP's 404
		if cause := asked.Mistake(ctx); cause != "" {
			return errors.New(cause)
		}
	case codes.DeadlineExceeded:
		return fmt.Errorf("no response within %v (--dial-timeout)", o.conn.DialTimeout)
	}
	return ctx.Err()
}

// identify checks that all endpoints belong to one cluster and allow access to key. Keys written to a second
// cluster would escape the cleanup.
func (o *Options) identify(
	ctx context.Context, access, key string, options ...clientv3.OpOption,
) (members []Member, err error) {
	for _, endpoint := range o.Endpoints {
		if err := o.probe(ctx, endpoint); err != nil {
			return nil, fmt.Errorf("cannot reach %s: %w", endpoint, err)
		}
	}
	var cluster uint64
	for i, endpoint := range o.Endpoints {
		c, err := o.connect(endpoint)
		if err != nil {
			return nil, err
		}
		call, cancel := context.WithTimeout(ctx, o.CommandTimeout)
		resp, err := c.Get(call, key, append(options, clientv3.WithCountOnly())...)
		cancel()
		_ = c.Close() // nothing is in flight
		switch {
		case errors.Is(err, rpctypes.ErrUserEmpty) && o.Withheld(endpoint) != nil:
			return nil, o.Withheld(endpoint)
		case errors.Is(err, rpctypes.ErrUserEmpty):
			return nil, fmt.Errorf("%s requires authentication: give --user or a client certificate", endpoint)
		case errors.Is(err, rpctypes.ErrPermissionDenied) && o.Prefix == "":
			return nil, fmt.Errorf("permission denied: the user needs %s access to all keys, or a --prefix", access)
		case errors.Is(err, rpctypes.ErrPermissionDenied):
			return nil, fmt.Errorf("permission denied: the user needs %s access to the prefix %q; "+
				"--prefix chooses another", access, o.Prefix)
		case err != nil:
			return nil, fmt.Errorf("read from %s: %w", endpoint, err)
		case i > 0 && resp.Header.ClusterId != cluster:
			return nil, fmt.Errorf("%s and %s belong to different clusters", o.Endpoints[0], endpoint)
		}
		cluster = resp.Header.ClusterId
		if !slices.ContainsFunc(members, func(m Member) bool { return m.ID == resp.Header.MemberId }) {
			members = append(members, Member{ID: resp.Header.MemberId, Name: endpoint, URL: endpoint})
		}
	}
	return members, nil
}

// CheckQuota refuses a run whose writes could bring a member close to its quota, where the whole cluster stops
// accepting writes. It also refuses a run if a member's quota is unknown.
func (o *Options) CheckQuota(ctx context.Context, c *clientv3.Client, growth float64) error {
	return o.CheckRoom(ctx, c, growth, "Reduce --ops, --keys or --size, or compact the cluster")
}

// Room returns the largest growth that CheckQuota allows on one member. It is infinite if the quota is unknown,
// which CheckQuota reports.
func (o *Options) Room(ctx context.Context, c *clientv3.Client, endpoint string) float64 {
	used, quota, err := o.usage(ctx, c, endpoint)
	if err != nil {
		return math.Inf(1)
	}
	return quotaShareMax*quota - used
}

// usage returns the bytes in a member's database and its quota, which is infinite if it is disabled.
func (o *Options) usage(ctx context.Context, c *clientv3.Client, endpoint string) (used, quota float64, _ error) {
	call, cancel := context.WithTimeout(ctx, o.conn.DialTimeout)
	defer cancel()
	s, err := c.Status(call, endpoint)
	if err == nil {
		used, quota = float64(s.DbSizeInUse), float64(s.DbSizeQuota)
	}
	if quota == 0 { // the status may need the root role, and has no quota before etcd 3.6
		call, cancel := context.WithTimeout(ctx, o.conn.DialTimeout)
		defer cancel()
		metrics, err := (&process.Daemon{Client: endpoint, TLS: o.TLS}).Scrape(call)
		used, quota = metrics["etcd_mvcc_db_total_size_in_use_in_bytes"], metrics["etcd_server_quota_backend_bytes"]
		if quota == 0 {
			return 0, 0, cmp.Or(err, errors.New("it may be a proxy"))
		}
	}
	if quota < 0 {
		quota = math.Inf(1)
	}
	return used, quota, nil
}

// CheckRoom is CheckQuota with another remedy in its error.
func (o *Options) CheckRoom(ctx context.Context, c *clientv3.Client, growth float64, remedy string) error {
	for _, endpoint := range o.Endpoints {
		used, quota, err := o.usage(ctx, c, endpoint)
		switch {
		case growth <= 0 || ctx.Err() != nil:
		case err != nil:
			return fmt.Errorf("this run could fill the database of %s, whose quota is neither in its status nor in its "+
				"metrics: %w\nGive the members' own endpoints, or leave out --endpoints to use temporary members",
				endpoint, err)
		case used+growth > quotaShareMax*quota:
			return fmt.Errorf("this run could add %.0f MiB to the database of %s, which uses %.0f MiB of its "+
				"%.0f MiB quota\n%s", growth/(1<<20), endpoint, used/(1<<20), quota/(1<<20), remedy)
		}
	}
	return ctx.Err()
}
