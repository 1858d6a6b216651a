package status

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/access/redact"
	"sluice/server/admin"
	"sluice/server/admin/adminclient"
	"sluice/server/report"
)

// source fetches a cluster's figures from every endpoint.
type source struct {
	target  adminclient.Target
	clients []*adminclient.Client // one for each endpoint
	timeout time.Duration
}

// response is what one endpoint has said.
type response struct {
	endpoint, host string
	report         *admin.Cluster // nil after an error
	err            error
	cluster, self  string // hexadecimal IDs; empty if unknown. etcd gives them too.
	proxy          bool   // it is a working gRPC proxy
}

func newSource(t adminclient.Target, timeout time.Duration) (*source, error) {
	s := &source{target: t, timeout: timeout}
	endpoints := t.Endpoints
	for i := range max(len(endpoints), 1) {
		if len(endpoints) > 0 {
			t.Endpoints = endpoints[i : i+1]
		}
		c, err := adminclient.New(t)
		if err != nil {
			return nil, err
		}
		s.clients = append(s.clients, c)
	}
	return s, nil
}

func (s *source) close() {
	for _, c := range s.clients {
		c.Close()
	}
}

// fetch returns the cluster as the first working endpoint sees it, with findings about the other endpoints. If none
// works, that is the only finding.
func (s *source) fetch(ctx context.Context) *report.Cluster {
	responses := s.view(ctx)
	c := merge(slices.Clone(responses))
	if slices.ContainsFunc(c.Findings, func(f condition.Condition) bool { return f.Kind == condition.OtherCluster }) {
		responses = s.view(ctx) // a restart or a new member between two responses looks like a copy
		c = merge(slices.Clone(responses))
	}
	s.addEtcdMembers(ctx, c, responses)
	return c
}

// view returns the endpoints' responses. If none has Sluice's status, what etcd's API shows comes first.
func (s *source) view(ctx context.Context) []response {
	responses := s.askAll(ctx)
	if len(s.target.Endpoints) == 0 || slices.ContainsFunc(responses, func(r response) bool { return r.err == nil }) {
		return responses
	}
	var etcd []string
	for i, r := range responses {
		if errors.Is(r.err, adminclient.ErrUnsupported) {
			etcd = append(etcd, s.target.Endpoints[i])
		}
	}
	if etcd == nil {
		return responses
	}
	first := s.askEtcd(ctx, etcd)
	if first.err != nil { // it says more than that the status is not supported
		responses = slices.DeleteFunc(responses, func(r response) bool { return errors.Is(r.err, adminclient.ErrUnsupported) })
	}
	return slices.Insert(responses, 0, first)
}

// Once a member with a leader has reported another as unreachable, the exit status is decided. The other endpoints
// then get grace, and at least waitMin in all, because a healthy member waits 3 s for a silent peer.
const grace, waitMin = 500 * time.Millisecond, 3500 * time.Millisecond

var errTooLate = errors.New("it has not responded, although another endpoint has")

func missesAMember(c *report.Cluster) bool {
	return c.Leader != "" &&
		slices.ContainsFunc(c.Findings, func(f condition.Condition) bool { return f.Kind == condition.Unreachable })
}

func (s *source) askAll(ctx context.Context) []response {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	start := time.Now()
	responses := make([]response, len(s.clients))
	var requests sync.WaitGroup
	for i, client := range s.clients {
		requests.Go(func() {
			r := ask(ctx, client)
			if r.err == nil && missesAMember(r.report.Cluster) {
				time.AfterFunc(max(grace, waitMin-time.Since(start)), func() { giveUp(errTooLate) })
			} else if errors.Is(r.err, context.Canceled) && context.Cause(ctx) == errTooLate {
				r.err = errTooLate
			}
			responses[i] = r
		})
	}
	requests.Wait()
	return responses
}

func ask(ctx context.Context, client *adminclient.Client) response {
	r := response{endpoint: redact.Text(strings.Join(client.Target.Endpoints, "")), host: client.Used.Host()}
	r.report, r.err = client.Cluster(ctx)
	if r.err == nil && r.report.Cluster.Findings == nil { // showing no findings would call its cluster healthy
		r.report, r.err = nil, fmt.Errorf("%s: the status is %w", r.host, adminclient.ErrUnsupported)
	}
	if r.err == nil {
		r.cluster, r.self = r.report.Cluster.ID, r.report.Cluster.Self
	} else if !client.Used.Socket && isWorkingProxy(ctx, client) {
		r.proxy, r.err = true, errors.New(r.endpoint+" is a gRPC proxy: add a member's endpoint")
		r.cluster, r.self = behindProxy(ctx, client)
	} else if errors.Is(r.err, adminclient.ErrUnsupported) && !client.Used.Socket {
		type header struct {
			Cluster uint64 `json:"cluster_id,string"`
			Member  uint64 `json:"member_id,string"`
		}
		status, err := adminclient.Send[struct{ Header header }](
			ctx, client.Used, http.MethodPost, "/v3/maintenance/status", []byte("{}"))
		if err == nil && status.Header.Cluster != 0 {
			r.cluster, r.self = text.Hex(status.Header.Cluster), text.Hex(status.Header.Member)
		}
	}
	return r
}
