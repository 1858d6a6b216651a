package simulation

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"sluice/tests/simulation/cluster"
)

// routeKind is how a client reaches the cluster.
type routeKind string

const (
	direct       routeKind = "gRPC"
	overJSON     routeKind = "JSON"
	throughProxy routeKind = "proxy"
)

// route is the connections of one client.
type route struct {
	*credentials
	*connections
}

// connections are those of one host, which several users can share.
type connections struct {
	sim  *sim
	host *cluster.Host
	kind routeKind

	mu      sync.Mutex // guards the rest
	dice    dice
	conns   map[string]grpc.ClientConnInterface // by URL
	current *node
}

func (s *sim) newRoute(host *cluster.Host, kind routeKind, d dice) *route {
	shared := &connections{sim: s, host: host, kind: kind, dice: d, conns: map[string]grpc.ClientConnInterface{}}
	return &route{&credentials{user: "root"}, shared}
}

// as returns the same route for another user.
func (r *route) as(user string) *route {
	return &route{&credentials{user: user, required: true}, r.connections}
}

// newClient returns a route from a new host, whose links can fail.
func (s *sim) newClient(name string) *route {
	d, host := s.dice("route of %s", name), s.cluster.NewHost()
	s.locked(func() { s.clientHosts = append(s.clientHosts, host) })
	return s.newRoute(host, pick(d, s.routes...), d)
}

// to returns a connection to n, or to the proxy.
func (r *route) to(n *node) conn {
	url := n.ClientURL
	if r.kind == throughProxy {
		url = r.sim.proxyHost.ProxyURL()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conns[url] == nil && r.kind == overJSON {
		r.conns[url] = r.host.JSON(url)
	} else if r.conns[url] == nil {
		r.conns[url] = r.host.GRPC(url)
	}
	return conn{r.conns[url], r.credentials}
}

// anyNode draws a member.
func (r *route) anyNode() *node {
	nodes := r.sim.all()
	r.mu.Lock()
	defer r.mu.Unlock()
	return pick(r.dice, nodes...)
}

// anyMember returns a connection to a member that it draws.
func (r *route) anyMember() conn { return r.to(r.anyNode()) }

// usual makes a call through the same member as the last one, unless that has failed.
func (r *route) usual(call func(conn) error) error {
	if r.current == nil {
		r.current = r.anyNode()
	}
	err := call(r.to(r.current))
	if err != nil {
		r.current = nil
	}
	return err
}

// credentials are a user's login, which is valid on all members.
type credentials struct {
	user string // also the password

	loginMu  sync.Mutex // guards the rest
	required bool
	token    string
}

// authorize adds the token to ctx, after a login through c if there is none.
func (u *credentials) authorize(ctx context.Context, c grpc.ClientConnInterface) (context.Context, error) {
	u.loginMu.Lock()
	required, token := u.required, u.token
	u.loginMu.Unlock()
	if !required {
		return ctx, nil
	}
	if token == "" {
		login, err := pb.NewAuthClient(c).Authenticate(ctx, &pb.AuthenticateRequest{Name: u.user, Password: u.user})
		if err != nil {
			return nil, err
		}
		token = login.Token
		u.loginMu.Lock()
		u.token = token
		u.loginMu.Unlock()
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, token), nil
}

func (u *credentials) currentToken() string {
	u.loginMu.Lock()
	defer u.loginMu.Unlock()
	return u.token
}

// loginHelps reports whether a call has failed for its token, and then forgets that token.
func (u *credentials) loginHelps(err error) bool {
	if !is(err, rpctypes.ErrInvalidAuthToken, rpctypes.ErrAuthOldRevision, rpctypes.ErrUserEmpty) {
		return false
	}
	u.loginMu.Lock()
	defer u.loginMu.Unlock()
	u.required, u.token = true, ""
	return true
}

var errNotForLearners = rpctypes.Error(rpctypes.ErrGRPCNotSupportedForLearner)

// is reports whether err has the text of one of etcd's errors, whichever way it has come.
func is(err error, known ...error) bool {
	matches := func(k error) bool { return strings.Contains(err.Error(), k.Error()) }
	return err != nil && slices.ContainsFunc(known, matches)
}

// unless returns err, unless it says that an earlier attempt has succeeded.
func unless(err error, done ...error) error {
	if is(err, done...) {
		return nil
	}
	return err
}

// conn is a connection that logs in when it has to, as etcd's clients do.
type conn struct {
	grpc.ClientConnInterface
	login *credentials
}

func (c conn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	attempt := func() error {
		ctx, err := c.login.authorize(ctx, c.ClientConnInterface)
		if err != nil {
			return err
		}
		return c.ClientConnInterface.Invoke(ctx, method, request, response, options...)
	}
	err := attempt()
	if c.login.loginHelps(err) {
		return attempt()
	}
	return err
}

func (c conn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	ctx, err := c.login.authorize(ctx, c.ClientConnInterface)
	if err != nil {
		return nil, err
	}
	s, err := c.ClientConnInterface.NewStream(ctx, desc, method, options...)
	return stream{s, c.login}, err
}

// stream notices when its successor needs a new token.
type stream struct {
	grpc.ClientStream
	login *credentials
}

func (s stream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if response, ok := m.(*pb.WatchResponse); ok && err == nil && response.Canceled {
		s.login.loginHelps(errors.New(response.CancelReason))
	}
	s.login.loginHelps(err)
	return err
}

func (c conn) put(ctx context.Context, key, value string) (revision int64, err error) {
	response, err := pb.NewKVClient(c).Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
	return response.GetHeader().GetRevision(), err
}
