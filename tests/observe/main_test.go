//go:build integration || long

package observe

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/optional"
	"sluice/tests/testkit/traces"
	"sluice/tests/testkit/wait"
)

var puts = flag.Int("puts", 2000, "fast puts around the slow one; the long form is 100000")

func TestMain(m *testing.M) {
	optional.Tests("noise", "TestNobodyReadsNoise")
	testkit.Main(m)
}

// patience is how long a test waits for what must come.
const patience = wait.Limit

// span is what the tests look at of a span.
type span struct {
	trace, id, parent, name, instance string
	scope                             string
	start                             int64
	took                              time.Duration
	attributes                        map[string]string
	flags                             uint32
	message                           string   // of its status
	links, events                     []string // ids of spans, names
}

// receiver is a collector that keeps spans by trace.
type receiver struct {
	collector.UnimplementedTraceServiceServer
	address string
	caFile  string

	mu     sync.Mutex // guards traces
	traces map[string][]span
}

// newReceiver serves over TLS, with a certificate that caFile vouches for.
func newReceiver(t *testing.T) *receiver {
	t.Helper()
	r := &receiver{caFile: filepath.Join(t.TempDir(), "ca.pem")}
	keys := httptest.NewUnstartedServer(nil)
	keys.StartTLS()
	t.Cleanup(keys.Close)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: keys.Certificate().Raw})
	if err := os.WriteFile(r.caFile, text, 0o600); err != nil {
		t.Fatal(err)
	}
	r.serve(t, grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: keys.TLS.Certificates})))
	return r
}

// serve receives until the test ends.
func (r *receiver) serve(t *testing.T, options ...grpc.ServerOption) {
	t.Helper()
	r.traces = map[string][]span{}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer(options...)
	collector.RegisterTraceServiceServer(s, r)
	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)
	r.address = l.Addr().String()
}

// flags make a member export to r.
func (r *receiver) flags(more ...string) []string {
	return append([]string{
		"--enable-distributed-tracing", "--distributed-tracing-address=" + r.address, "--trace-trusted-ca-file=" + r.caFile,
	}, more...)
}

func (r *receiver) Export(
	_ context.Context, in *collector.ExportTraceServiceRequest,
) (*collector.ExportTraceServiceResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, of := range in.GetResourceSpans() {
		instance := ""
		for _, a := range of.GetResource().GetAttributes() {
			if a.GetKey() == "service.instance.id" {
				instance = a.GetValue().GetStringValue()
			}
		}
		for _, scope := range of.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				trace := fmt.Sprintf("%x", s.GetTraceId())
				out := span{
					trace: trace, id: fmt.Sprintf("%x", s.GetSpanId()), parent: fmt.Sprintf("%x", s.GetParentSpanId()), name: s.GetName(),
					instance: instance, took: time.Duration(s.GetEndTimeUnixNano() - s.GetStartTimeUnixNano()),
					attributes: map[string]string{}, scope: scope.GetScope().GetName(), start: int64(s.GetStartTimeUnixNano()),
				}
				for _, a := range s.GetAttributes() {
					out.attributes[a.GetKey()] = value(a.GetValue())
				}
				for _, l := range s.GetLinks() {
					out.links = append(out.links, fmt.Sprintf("%x", l.GetSpanId()))
				}
				for _, e := range s.GetEvents() {
					out.events = append(out.events, e.GetName())
				}
				out.message, out.flags = s.GetStatus().GetMessage(), s.GetFlags()
				r.traces[trace] = append(r.traces[trace], out)
			}
		}
	}
	return &collector.ExportTraceServiceResponse{}, nil
}

// value is that of an attribute as text, others than texts in brackets.
func value(v *commonpb.AnyValue) string {
	switch v := v.GetValue().(type) {
	case *commonpb.AnyValue_StringValue:
		return v.StringValue
	case *commonpb.AnyValue_IntValue:
		return fmt.Sprintf("(%d)", v.IntValue)
	case *commonpb.AnyValue_BoolValue:
		return fmt.Sprintf("(%t)", v.BoolValue)
	}
	return fmt.Sprintf("(%v)", v)
}

// await returns the spans of a trace, and its id, as soon as one is as wanted.
func (r *receiver) await(t *testing.T, what string, wanted func(trace string, spans []span) bool) (string, []span) {
	t.Helper()
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		r.mu.Lock()
		for trace, spans := range r.traces {
			if wanted(trace, spans) {
				spans = slices.Clone(spans)
				r.mu.Unlock()
				return trace, spans
			}
		}
		r.mu.Unlock()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	t.Fatalf("%v have not brought %s: %d traces %.2000s", patience, what, len(r.traces), fmt.Sprint(r.traces))
	return "", nil
}

// instances are the members that the spans come from, in order.
func instances(spans []span) (names []string) {
	for _, s := range spans {
		names = append(names, s.instance)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// connected reports whether every span but the root has its parent. Members export independently, and a call with
// several requests has several parts on each, so a span can arrive before its parent.
func connected(spans []span, remote string) bool {
	ids := map[string]bool{remote: true}
	for _, s := range spans {
		ids[s.id] = true
	}
	return !slices.ContainsFunc(spans, func(s span) bool { return !ids[s.parent] })
}

// checkTree checks that the spans are one tree with the right critical path.
// remote is the parent of its root, empty for none.
func checkTree(t *testing.T, spans []span, remote string) {
	t.Helper()
	ids, roots := map[string]bool{}, 0
	for _, s := range spans {
		if ids[s.id] {
			t.Errorf("two spans with the id of %s of %s", s.name, s.instance)
		}
		ids[s.id] = true
	}
	for _, s := range spans {
		switch {
		case s.parent == remote:
			roots++
		case !ids[s.parent]:
			t.Errorf("%s of %s hangs under nothing", s.name, s.instance)
		}
	}
	if roots != 1 {
		t.Errorf("%d roots", roots)
	}
	var shape traces.Trace
	for _, s := range spans {
		shape = append(shape, traces.Span{
			ID: s.id, Parent: s.parent, Name: s.name, Member: s.instance, Start: s.start, End: s.start + int64(s.took),
			Links: len(s.links), Follows: slices.Contains(s.links, s.parent),
		})
	}
	if err := shape.Check(); err != nil {
		t.Errorf("%v:\n%v", err, shape)
	}
}

func has(spans []span, instance, name string) bool {
	return slices.ContainsFunc(spans, func(s span) bool { return s.instance == instance && s.name == name })
}

// cluster is one of three members with a client for each.
type cluster struct {
	*process.Cluster
	t        *testing.T
	clients  map[string]*clientv3.Client
	receiver *receiver // that the members export to; nil for none
}

// start starts a cluster; prepare may change its members before.
func start(t *testing.T, links bool, flags []string, prepare func(*process.Cluster)) *cluster {
	t.Helper()
	program := testkit.Sluice(t)
	return startOf(t, []string{program, program, program}, links, flags, prepare)
}

// startOf is start with a program for each member.
func startOf(t *testing.T, programs []string, links bool, flags []string, prepare func(*process.Cluster)) *cluster {
	t.Helper()
	p := testkit.Describe(t, testkit.Spec{Programs: programs, Links: links, Flags: flags})
	if prepare != nil {
		prepare(p)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := p.Start(ctx); err != nil {
		t.Fatal(err)
	}
	c := &cluster{Cluster: p, t: t, clients: map[string]*clientv3.Client{}}
	for _, d := range p.Members {
		client, err := d.Connect()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		c.clients[d.Name] = client
		if links {
			id, err := p.ID(ctx, d)
			if err != nil {
				t.Fatal(err)
			}
			p.Links.Name(id, d.Name)
		}
		c.put(d, "warm", time.Second*30) // its connections and caches
	}
	return c
}

// put writes through d, and returns how long that took.
func (c *cluster) put(d *process.Daemon, key string, limit time.Duration) time.Duration {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), limit)
	defer cancel()
	began := time.Now()
	if _, err := c.clients[d.Name].Put(ctx, key, "v"); err != nil {
		c.t.Fatalf("put through %s: %v\n%s", d.Name, err, d.Log())
	}
	return time.Since(began)
}

// roles returns the leader and the followers.
func (c *cluster) roles() (leader *process.Daemon, followers []*process.Daemon) {
	c.t.Helper()
	leader, err := c.Leader(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	for _, d := range c.Members {
		if d != leader {
			followers = append(followers, d)
		}
	}
	return leader, followers
}

// lead makes d the leader.
func (c *cluster) lead(d *process.Daemon) {
	c.t.Helper()
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		leader, err := c.Leader(c.t.Context())
		if err != nil {
			continue
		}
		if leader == d {
			return
		}
		id, err := c.ID(c.t.Context(), d)
		if err == nil {
			_, err = c.clients[leader.Name].MoveLeader(c.t.Context(), id)
		}
		if err != nil {
			c.t.Log(err)
		}
	}
	c.t.Fatalf("%s does not lead after %v", d.Name, patience)
}

// verdict is the log line of a slow request.
type verdict struct {
	At, Method, Took, Blame, Where string
	Trace                          string `json:"trace-id"`
	Parts                          map[string]string
}

// logTime is how times stand in the log.
const logTime = "2006-01-02T15:04:05.000000Z0700"

// verdict waits for the line about the slow call of method that d got after began. There is none if a stall of the test
// has made the call miss its fault, so the caller must try again after an error.
func (c *cluster) verdict(d *process.Daemon, began time.Time, method string) (verdict, error) {
	c.t.Helper()
	for deadline := time.Now().Add(patience / 4); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		lines := strings.Split(d.Log(), "\n")
		for _, line := range slices.Backward(lines) {
			if !strings.Contains(line, `"slow request"`) {
				continue
			}
			var v verdict
			if json.Unmarshal([]byte(line), &v) != nil || !strings.HasSuffix(v.Method, "/"+method) {
				continue
			}
			at, err := time.Parse(logTime, v.At)
			if err != nil {
				c.t.Fatal(err)
			}
			if at.After(began) {
				return v, nil
			}
		}
	}
	return verdict{}, fmt.Errorf("%s has logged no slow %s", d.Name, method)
}

// share is how much of the verdict's time stands under a part.
func (v verdict) share(t *testing.T, parts ...string) (took, under time.Duration) {
	t.Helper()
	parse := func(text string) time.Duration {
		d, err := time.ParseDuration(text)
		if err != nil {
			t.Fatalf("%v in %+v", err, v)
		}
		return d
	}
	for _, p := range parts {
		if text, ok := v.Parts[p]; ok {
			under += parse(text)
		}
	}
	return parse(v.Took), under
}

// stop stops processes, and returns once they stand still.
func stop(t *testing.T, list ...*process.Daemon) {
	t.Helper()
	for _, d := range list {
		if err := d.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
	}
	for _, d := range list {
		for deadline := time.Now().Add(patience); ; time.Sleep(time.Millisecond) {
			text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", d.PID()))
			if err != nil {
				t.Fatal(err)
			}
			if _, state, _ := strings.Cut(string(text), ") "); strings.HasPrefix(state, "T") {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s runs on after SIGSTOP", d.Name)
			}
		}
	}
}

// resume lets processes go on.
func resume(t *testing.T, list ...*process.Daemon) {
	for _, d := range list {
		if err := d.Signal(syscall.SIGCONT); err != nil {
			t.Error(err)
		}
	}
}

// traced returns a context that makes a client's call part of a sampled trace.
func traced(ctx context.Context, trace, parent string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "traceparent", "00-"+trace+"-"+parent+"-01")
}
