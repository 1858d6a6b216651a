package undo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"sluice/server/admin/adminclient"
)

const (
	retryDelay = 100 * time.Millisecond
	// A page of a range starts small, because values may be large. It grows while it is below pageBytes.
	pageKeysMin, pageKeysMax = 16, 4096
	pageBytes                = 2 << 20
)

var errInterrupted = errors.New("interrupted")

// cluster makes requests to one endpoint at a time. It is not safe for concurrent use.
type cluster struct {
	conns     []*grpc.ClientConn // the first is in use
	routes    map[*grpc.ClientConn]*adminclient.Route
	stderr    io.Writer
	clusterID uint64 // known once revision has returned
	timeout   time.Duration
	memberID  string // the member that must respond, if it was selected by its data directory

	user, password string
	token          string
	loginDue       bool
	reached        bool // a member has responded, so the endpoints are worth waiting for
}

// connect prepares the connections to t's endpoints, or to the client URLs of the member on its data directory.
func connect(ctx context.Context, t adminclient.Target, timeout time.Duration, stderr io.Writer) (*cluster, error) {
	c := &cluster{timeout: timeout, token: t.Token, stderr: stderr, routes: map[*grpc.ClientConn]*adminclient.Route{}}
	if t.Token == "" {
		c.user, c.password, c.loginDue = t.User, t.Password, t.User != ""
	}
	if len(t.Endpoints) == 0 {
		var err error
		if c.memberID, t.Endpoints, err = localMember(ctx, t, timeout); err != nil {
			return nil, err
		}
	}
	client, err := adminclient.New(t)
	if err != nil {
		return nil, err
	}
	for _, route := range client.Entry {
		conn, err := route.Dial()
		if err != nil {
			c.close()
			return nil, err
		}
		c.conns, c.routes[conn] = append(c.conns, conn), route
	}
	return c, nil
}

// localMember asks the admin socket, which serves no keys, for its member's client URLs. With TLS flags it returns
// only https URLs. If only variables ask for TLS, those come first, because no others get credentials.
func localMember(ctx context.Context, t adminclient.Target, timeout time.Duration) (id string, urls []string, _ error) {
	client, err := adminclient.New(t)
	if err != nil {
		return "", nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	report, err := client.Cluster(ctx)
	if err != nil {
		return "", nil, err
	}
	id = report.Cluster.Self
	urls = slices.DeleteFunc(report.ClientURLs[id], func(url string) bool {
		return !strings.HasPrefix(url, "https://") && (t.NeedsTLS() || !strings.HasPrefix(url, "http://"))
	})
	if len(urls) == 0 {
		return "", nil, fmt.Errorf("the member on %s advertises no suitable client URL: use --endpoint", t.DataDir)
	}
	if t.TLSRequest != "" && (t.User != "" || t.Token != "") {
		scheme := func(url string) string { return url[:strings.Index(url, ":")] }
		slices.SortStableFunc(urls, func(a, b string) int { return strings.Compare(scheme(b), scheme(a)) })
	}
	return id, urls, nil
}

func (c *cluster) close() {
	for _, conn := range c.conns {
		_ = conn.Close() // it fails only if it is closed already
	}
}

// call makes a request that is safe to repeat. After a temporary failure it goes on to the next endpoint, until it has
// tried them all and the timeout has passed. It returns etcd's errors as those of rpctypes.
func (c *cluster) call(ctx context.Context, method string, request, response proto.Message) error {
	for tried, deadline := 1, time.Now().Add(c.timeout); ; tried++ {
		err := c.attempt(ctx, method, request, response)
		c.reached = c.reached || err == nil || strings.HasPrefix(rpctypes.ErrorDesc(err), "etcdserver:")
		known := rpctypes.Error(err)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return errInterrupted
		case c.user != "" && slices.ContainsFunc(tokenErrors, func(e error) bool { return errors.Is(known, e) }):
			c.loginDue = true
		case !c.reached && !temporary(err): // something else than etcd's API has responded
			return c.unavailable(ctx, err)
		case !temporary(err):
			return plain(err)
		}
		if tried >= len(c.conns) && (!c.reached || time.Now().After(deadline)) {
			return c.unavailable(ctx, err)
		}
		c.conns = append(c.conns[1:], c.conns[0])
		time.Sleep(retryDelay)
	}
}

// unavailable names the endpoint in use in err. If no member has responded yet, the endpoint may be the mistake.
func (c *cluster) unavailable(ctx context.Context, err error) error {
	route := c.routes[c.conns[0]]
	named := fmt.Errorf("%s: %w", route.Host(), plain(err))
	if c.reached {
		return named
	}
	return route.Explain(ctx, named)
}

// announceWrites names the cluster, which a variable or a default may have chosen.
func (c *cluster) announceWrites() {
	_, _ = fmt.Fprintf(c.stderr, "Writing to cluster %x at %s.\n", c.clusterID, c.routes[c.conns[0]].Host())
}

// tokenErrors are cured by logging in again.
var tokenErrors = []error{rpctypes.ErrInvalidAuthToken, rpctypes.ErrAuthOldRevision, rpctypes.ErrUserEmpty}

func temporary(err error) bool {
	code, text := status.Code(err), rpctypes.ErrorDesc(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded ||
		text == rpctypes.ErrorDesc(rpctypes.ErrGRPCRequestTooManyRequests) ||
		text == rpctypes.ErrorDesc(rpctypes.ErrGRPCNotSupportedForLearner)
}

// plain returns a status as an error of rpctypes, or else as its message.
func plain(err error) error {
	s, isStatus := status.FromError(rpctypes.Error(err))
	switch {
	case !isStatus:
		return rpctypes.Error(err)
	case s.Code() == codes.ResourceExhausted && strings.Contains(s.Message(), "larger than max"):
		return rpctypes.ErrRequestTooLarge // refused by gRPC, before the server's own check
	case s.Code() == codes.DeadlineExceeded:
		return errors.New("no response within --timeout")
	}
	return errors.New(s.Message())
}

func (c *cluster) attempt(ctx context.Context, method string, request, response proto.Message) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if withheld := c.routes[c.conns[0]].Withheld; withheld != nil {
		err := c.conns[0].Invoke(ctx, method, request, response)
		if errors.Is(rpctypes.Error(err), rpctypes.ErrUserEmpty) {
			return status.Error(codes.Unavailable, withheld.Error()) // another endpoint may use TLS
		}
		return err
	}
	if c.loginDue {
		login, err := pb.NewAuthClient(c.conns[0]).Authenticate(ctx,
			&pb.AuthenticateRequest{Name: c.user, Password: c.password})
		if err != nil && !errors.Is(rpctypes.Error(err), rpctypes.ErrAuthNotEnabled) {
			return err
		}
		c.token, c.loginDue = login.GetToken(), false
	}
	return c.conns[0].Invoke(c.authorized(ctx), method, request, response)
}

// authorized adds the token for a call on the connection in use.
func (c *cluster) authorized(ctx context.Context) context.Context {
	if c.token == "" || c.routes[c.conns[0]].Withheld != nil {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, c.token)
}

// revision returns the cluster's current revision. It reads only the first key of s, which the user may read.
func (c *cluster) revision(ctx context.Context, s span) (int64, error) {
	var got pb.RangeResponse
	if err := c.call(ctx, pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: s.key, CountOnly: true}, &got); err != nil {
		return 0, err
	}
	id, _ := strconv.ParseUint(c.memberID, 16, 64)
	if c.memberID != "" && id != got.GetHeader().GetMemberId() {
		return 0, errors.New("another server responds at the client URL that the member advertises: use --endpoint")
	}
	c.clusterID = got.GetHeader().GetClusterId()
	return got.GetHeader().GetRevision(), nil
}

// records reads the keys of s at a revision, a page at a time.
func (c *cluster) records(ctx context.Context, s span, revision int64) records {
	return func(yield func(*mvccpb.KeyValue, error) bool) {
		request := &pb.RangeRequest{Key: s.key, RangeEnd: s.end, Revision: revision, Limit: pageKeysMin}
		for {
			var page pb.RangeResponse
			if err := c.call(ctx, pb.KV_Range_FullMethodName, request, &page); err != nil {
				yield(nil, fmt.Errorf("read revision %d: %w", revision, err))
				return
			}
			for _, kv := range page.Kvs {
				if !yield(kv, nil) {
					return
				}
			}
			if !page.More || len(page.Kvs) == 0 {
				return
			}
			request.Key = append(slices.Clone(page.Kvs[len(page.Kvs)-1].Key), 0)
			if proto.Size(&page) < pageBytes {
				request.Limit = min(2*request.Limit, pageKeysMax)
			} else {
				request.Limit = max(request.Limit/2, pageKeysMin)
			}
		}
	}
}

// selected reads the keys of all at a revision.
func (c *cluster) selected(ctx context.Context, all selection, revision int64) records {
	return func(yield func(*mvccpb.KeyValue, error) bool) {
		for _, s := range all {
			for kv, err := range c.records(ctx, s, revision) {
				if !yield(kv, err) || err != nil {
					return
				}
			}
		}
	}
}

// present reads the keys of batch. A key that does not exist is nil.
func (c *cluster) present(ctx context.Context, batch []*change) ([]*mvccpb.KeyValue, error) {
	var reads pb.TxnRequest
	for _, ch := range batch {
		read := &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: ch.key}}
		reads.Success = append(reads.Success, &pb.RequestOp{Request: read})
	}
	var got pb.TxnResponse
	if err := c.call(ctx, pb.KV_Txn_FullMethodName, &reads, &got); err != nil {
		return nil, err
	}
	if len(got.Responses) != len(batch) {
		return nil, fmt.Errorf("got %d responses to %d reads", len(got.Responses), len(batch))
	}
	kvs := make([]*mvccpb.KeyValue, len(batch))
	for i, response := range got.Responses {
		if found := response.GetResponseRange().GetKvs(); len(found) > 0 {
			kvs[i] = found[0]
		}
	}
	return kvs, nil
}

// dropExpired settles the changes whose lease no longer exists, and reports whether there were any.
func (c *cluster) dropExpired(ctx context.Context, changes []*change) (dropped bool, err error) {
	for id, group := range byLease(changes) {
		var got pb.LeaseTimeToLiveResponse
		err := c.call(ctx, pb.Lease_LeaseTimeToLive_FullMethodName, &pb.LeaseTimeToLiveRequest{ID: id}, &got)
		if err != nil {
			return false, fmt.Errorf("look up lease %x: %w", id, err)
		}
		if got.TTL < 0 {
			dropped = true
			for _, ch := range group {
				ch.outcome = leaseExpired
			}
		}
	}
	return dropped, nil
}
