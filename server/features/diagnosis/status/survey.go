package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"sluice/internal/text"
	"sluice/server/admin/adminclient"
)

// survey is a cluster as etcd's API shows it, which Sluice and etcd both serve.
type survey struct {
	client  *adminclient.Client
	timeout time.Duration // of one request
	token   string
	header  *pb.ResponseHeader // of the member list
	members []*surveyed        // by name

	mu    sync.Mutex // guards client and conns
	conns []*grpc.ClientConn
}

// surveyed is one member, with its status or the reason why that is missing.
type surveyed struct {
	*pb.Member
	url    string
	route  *adminclient.Route
	conn   *grpc.ClientConn
	status *pb.StatusResponse
	err    error
}

func (m *surveyed) name() string { return cmp.Or(m.Name, text.Hex(m.ID)) }

// newSurvey lists the members at the first endpoint that can, and asks each for its status. The caller closes it.
func newSurvey(ctx context.Context, t adminclient.Target, timeout time.Duration) (*survey, error) {
	client, err := adminclient.New(t)
	if err != nil {
		return nil, err
	}
	s := &survey{client: client, timeout: timeout}
	var failures []error
	for _, endpoint := range t.Endpoints {
		err := s.list(ctx, endpoint)
		if err == nil {
			s.askAll(ctx)
			return s, nil
		}
		failures = append(failures, fmt.Errorf("list the members at %s: %w", endpoint, plain(err)))
	}
	s.close()
	return nil, errors.Join(failures...)
}

func (s *survey) close() {
	for _, conn := range s.conns {
		_ = conn.Close() // it fails only if it is closed already
	}
}

func (s *survey) connect(url string) (*surveyed, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	route, err := s.client.URLRoute(url)
	if err != nil {
		return nil, err
	}
	conn, err := route.Dial()
	if err != nil {
		return nil, err
	}
	s.conns = append(s.conns, conn)
	return &surveyed{url: url, route: route, conn: conn}, nil
}

// authorized adds the token, unless the member's URL lacks the TLS that the user has asked for.
func (s *survey) authorized(ctx context.Context, m *surveyed) context.Context {
	if s.token == "" || m.route.Withheld != nil {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, s.token)
}

// login gets the token. Only this endpoint gets the password, and a learner accepts the token too.
func (s *survey) login(ctx context.Context, endpoint string) (entry *surveyed, err error) {
	entry, err = s.connect(endpoint)
	if err != nil {
		return nil, err
	}
	auth := entry.route.Auth
	s.token = auth.Token
	if auth.Token == "" && auth.User != "" {
		login, err := pb.NewAuthClient(entry.conn).Authenticate(ctx,
			&pb.AuthenticateRequest{Name: auth.User, Password: auth.Password})
		if err != nil && !errors.Is(rpctypes.Error(err), rpctypes.ErrAuthNotEnabled) {
			return nil, err
		}
		s.token = login.GetToken()
	}
	return entry, nil
}

// list logs in and lists the members.
func (s *survey) list(ctx context.Context, endpoint string) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	entry, err := s.login(ctx, endpoint)
	if err != nil {
		return err
	}
	list, err := pb.NewClusterClient(entry.conn).MemberList(s.authorized(ctx, entry), &pb.MemberListRequest{})
	if err != nil {
		return cmp.Or(entry.route.Withheld, err)
	}
	s.header = list.GetHeader()
	for _, m := range list.Members {
		s.members = append(s.members, &surveyed{Member: m, err: errors.New("it has not started yet")})
	}
	slices.SortFunc(s.members, func(a, b *surveyed) int { return cmp.Compare(a.name(), b.name()) })
	return nil
}

// askAll tries the user's endpoints and all advertised URLs at once. A response says which member it is from, so a URL
// such as localhost:2379 cannot pass one member off as another.
func (s *survey) askAll(ctx context.Context) {
	urls := slices.Clone(s.client.Target.Endpoints)
	for _, m := range s.members {
		urls = append(urls, m.ClientURLs...)
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	var asking sync.WaitGroup
	var noting sync.Mutex
	for _, url := range slices.Compact(slices.Sorted(slices.Values(urls))) {
		asking.Go(func() {
			got, err := s.connect(url)
			if err == nil {
				got.status, err = pb.NewMaintenanceClient(got.conn).Status(s.authorized(ctx, got), &pb.StatusRequest{})
			}
			noting.Lock()
			defer noting.Unlock()
			s.note(url, got, err)
			if !slices.ContainsFunc(s.members, func(m *surveyed) bool { return m.err != nil }) {
				cancel()
			}
		})
	}
	asking.Wait()
}

// note gives a response, or its error, to the members that still lack a status.
func (s *survey) note(url string, got *surveyed, err error) {
	for _, m := range s.members {
		switch {
		case m.err == nil:
		case err == nil && got.status.GetHeader().GetMemberId() == m.ID &&
			got.status.GetHeader().GetClusterId() == s.header.GetClusterId():
			got.Member = m.Member
			*m = *got
		case slices.Contains(m.ClientURLs, url):
			m.err = fmt.Errorf("%s: %w", url, plain(cmp.Or(err, errors.New("another server responds there"))))
		}
	}
}

// errNeedsRoot replaces the errors with which a member refuses a user.
var errNeedsRoot = errors.New("this needs a user with the root role: give --user or that user's certificate")

// plain returns the message of a gRPC error.
func plain(err error) error {
	if known := rpctypes.Error(err); errors.Is(known, rpctypes.ErrUserEmpty) || errors.Is(known, rpctypes.ErrPermissionDenied) {
		return errNeedsRoot
	}
	return errors.New(rpctypes.ErrorDesc(err))
}
