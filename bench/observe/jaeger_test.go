package observe

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"flag"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
)

var withJaeger = flag.Bool("jaeger", false, "ask a real Jaeger too, which is built the first time")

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

// Issue 5, criterion 2, with a real Jaeger that is asked through its API, and gets the spans over TLS.
func TestJaeger(t *testing.T) {
	if !*withJaeger {
		t.Skip("needs -jaeger")
	}
	program, err := process.JaegerProgram()
	if err != nil {
		t.Fatal(err)
	}
	certFile, keyFile := keyFiles(t)
	j, err := process.StartJaeger(t.Context(), program, "--collector.otlp.grpc.tls.enabled=true",
		"--collector.otlp.grpc.tls.cert="+certFile, "--collector.otlp.grpc.tls.key="+keyFile)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(j.Kill)
	c := start(t, false, []string{
		"--enable-distributed-tracing", "--distributed-tracing-address=" + j.Collector, "--trace-trusted-ca-file=" + certFile,
	}, nil)
	leader, followers := c.roles()
	client := c.clients[followers[0].Name]
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	if _, err := client.Put(traced(ctx, trace, parent), "k", "v"); err != nil {
		t.Fatal(err)
	}
	read := strings.Replace(trace, "0af", "1bf", 1)
	if _, err := client.Get(traced(ctx, read, parent), "k"); err != nil {
		t.Fatal(err)
	}
	spans := jaegerTrace(ctx, t, j, trace, func(spans []span) bool {
		return len(instances(spans)) == 3 && has(spans, followers[0].Name, "etcdserverpb.KV/Put")
	})
	checkTree(t, spans, "")
	spans = jaegerTrace(ctx, t, j, read, func(spans []span) bool {
		return wholeRead(spans, followers[0], leader, followers)
	})
	checkTree(t, spans, "")
}

// jaegerTrace waits until Jaeger knows a trace as it is wanted. A parent that nobody has sent is none.
func jaegerTrace(
	ctx context.Context, t *testing.T, j *process.Jaeger, id string, wanted func([]span) bool,
) (spans []span) {
	t.Helper()
	for ctx.Err() == nil {
		list, err := j.Trace(ctx, id)
		spans = spans[:0]
		for _, s := range list {
			if s.Parent == parent {
				s.Parent = ""
			}
			if s.Service != "etcd" {
				t.Errorf("%s is of the service %q", s.Name, s.Service)
			}
			spans = append(spans, span{trace: id, id: s.ID, parent: s.Parent, name: s.Name, instance: s.Instance})
		}
		if err == nil && wanted(spans) {
			return spans
		}
		time.Sleep(50 * time.Millisecond)
	}
	t.Fatalf("Jaeger has not got the trace %s whole: %+v", id, spans)
	return nil
}
