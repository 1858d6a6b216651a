//go:build integration || long

package observe

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/jaeger"
)

// keyFiles writes a certificate of loopback and its key.
func keyFiles(t *testing.T) (certFile, keyFile string) {
	t.Helper()
	front := httptest.NewUnstartedServer(nil)
	front.StartTLS()
	defer front.Close()
	key, err := x509.MarshalPKCS8PrivateKey(front.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	certFile, keyFile = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	for file, block := range map[string]*pem.Block{
		certFile: {Type: "CERTIFICATE", Bytes: front.Certificate().Raw}, keyFile: {Type: "PRIVATE KEY", Bytes: key},
	} {
		if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return certFile, keyFile
}

// jaegerCluster is a cluster that is set up as docs/tracing.md describes, and the Jaeger that it exports to over TLS.
type jaegerCluster struct {
	*cluster
	jaeger    *jaeger.Server
	leader    *process.Daemon
	followers []*process.Daemon
}

func startWithJaeger(t *testing.T) *jaegerCluster {
	t.Helper()
	program, err := jaeger.Program()
	if err != nil {
		t.Fatal(err)
	}
	certFile, keyFile := keyFiles(t)
	const secure = "--set=receivers.otlp.protocols.grpc.tls."
	j, err := jaeger.Start(t.Context(), program, secure+"cert_file="+certFile, secure+"key_file="+keyFile)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(j.Kill)
	c := &jaegerCluster{jaeger: j, cluster: start(t, false, []string{
		"--enable-distributed-tracing", "--distributed-tracing-address=" + j.Collector, "--trace-trusted-ca-file=" + certFile,
	}, func(p *process.Cluster) {
		for _, d := range p.Members {
			d.Env = append(d.Env, "OTEL_SERVICE_NAME=sluice-"+d.Name, "OTEL_TRACES_SAMPLER=parentbased_always_on")
		}
	})}
	c.leader, c.followers = c.roles()
	return c
}

// A put, a read, a watch event, a lease expiry, a renewal and a contended lock each give one complete trace in a
// real Jaeger.
func TestJaeger(t *testing.T) {
	c := startWithJaeger(t)
	asked, other := c.followers[0], c.followers[1]
	client := c.clients[asked.Name]
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	id := func(prefix string) string { return prefix + trace[len(prefix):] }

	must(client.Put(traced(ctx, id("1"), parent), "k", "v"))
	must(client.Get(traced(ctx, id("2"), parent), "k"))
	c.await(ctx, id("1"), func(spans []span) bool {
		return c.wholeWrite(spans) && has(spans, asked.Name, "etcdserverpb.KV/Put")
	})
	c.await(ctx, id("2"), func(spans []span) bool { return wholeRead(spans, asked, c.leader, c.followers) })

	events := c.clients[other.Name].Watch(ctx, "watched", clientv3.WithCreatedNotify())
	<-events
	must(client.Put(traced(ctx, id("3"), parent), "watched", "v"))
	<-events
	lease, err := client.Grant(traced(ctx, id("4"), parent), 1)
	must(lease, err)
	must(client.Put(ctx, "watched", "v", clientv3.WithLease(lease.ID)))
	watchedOnOther := func(spans []span) bool {
		return c.wholeWrite(spans) && has(spans, other.Name, "watch") && has(spans, other.Name, "sent")
	}
	c.await(ctx, id("3"), watchedOnOther)
	c.await(ctx, c.find(ctx, "lease.revoke"), func(spans []span) bool {
		return watchedOnOther(spans) && has(spans, c.leader.Name, "expire")
	})

	// Every member has exported by now. Nobody waited for an event of these two requests.
	for _, unwatched := range []string{id("1"), id("4")} {
		spans := c.await(ctx, unwatched, c.wholeWrite)
		if i := slices.IndexFunc(spans, func(s span) bool { return s.name == "watch" }); i >= 0 {
			t.Errorf("trace %s has a watch span on %s", unwatched, spans[i].instance)
		}
	}

	c.renew(traced(ctx, id("5"), parent), asked)
	c.await(ctx, id("5"), func(spans []span) bool { return wholeRenewal(spans, asked, c.leader) })
	c.contend(traced(ctx, id("6"), parent), asked)
	c.await(ctx, id("6"), func(spans []span) bool { return wholeLock(spans, asked, c.Members) })
}

// wholeWrite reports whether every member has applied the entry.
func (c *jaegerCluster) wholeWrite(spans []span) bool {
	return !slices.ContainsFunc(c.Members, func(d *process.Daemon) bool { return !has(spans, d.Name, "apply") })
}

// find waits for a trace in which the leader has a span with the given name, and returns its ID.
func (c *jaegerCluster) find(ctx context.Context, name string) string {
	c.t.Helper()
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		if list, err := c.jaeger.Search(ctx, "sluice-"+c.leader.Name, name); err == nil && len(list) > 0 {
			return list[0].Trace
		}
	}
	c.t.Fatalf("Jaeger has no span %s", name)
	return ""
}

// await waits until a trace is complete, then checks that it is one tree and that Jaeger has no warning about it.
func (c *jaegerCluster) await(ctx context.Context, id string, complete func([]span) bool) (spans []span) {
	c.t.Helper()
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		list, err := c.jaeger.Details(ctx, id)
		spans = spans[:0]
		for _, s := range list {
			if s.Parent == parent { // the client's span, which nobody exports
				s.Parent = ""
			}
			spans = append(spans, span{trace: id, id: s.ID, parent: s.Parent, name: s.Name, instance: s.Instance})
		}
		if err != nil || !complete(spans) || !connected(spans, "") {
			continue
		}
		checkTree(c.t, spans, "")
		for _, s := range list {
			aboutClient := func(warning string) bool { return strings.Contains(warning, parent) }
			if warnings := slices.DeleteFunc(s.Warnings, aboutClient); len(warnings) > 0 || s.Service != "sluice-"+s.Instance {
				c.t.Errorf("%s on %s: service %q, warnings %q", s.Name, s.Instance, s.Service, warnings)
			}
		}
		return spans
	}
	c.t.Fatalf("trace %s is incomplete in Jaeger: %+v", id, spans)
	return nil
}

func TestOneCommandSendsARunningClustersTracesToJaeger(t *testing.T) {
	program, err := jaeger.Program()
	testkit.Check(t, err)
	j, err := jaeger.Start(t.Context(), program)
	testkit.Check(t, err)
	t.Cleanup(j.Kill)
	c := &jaegerCluster{jaeger: j, cluster: start(t, false, nil, func(p *process.Cluster) {
		for _, d := range p.Members {
			d.Env = append(d.Env, "OTEL_SERVICE_NAME=sluice-"+d.Name)
		}
	})}
	c.leader, c.followers = c.roles()
	ctx := testkit.Timeout(t, 2*patience)
	out, err := exec.CommandContext(ctx, testkit.Sluice(t), "tune", "--cluster", "--endpoint", c.leader.Client,
		"--for", "5m", "--jaeger", j.Collector).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "/search?service=sluice-m3") {
		t.Fatalf("%v: %s", err, out)
	}
	_, err = c.clients[c.followers[0].Name].Put(traced(ctx, trace, parent), "k", "v")
	testkit.Check(t, err)
	c.await(ctx, trace, c.wholeWrite)
}
