package embed_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"sluice/bench/programs"
	"sluice/server/embed"
	"sluice/tests/testkit"
	"sluice/tests/testkit/external"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/slow"
	"sluice/tests/testkit/wait"
)

// Regenerating the code of a service would silently undo this.
func TestNoDescriptorIsRegisteredGlobally(t *testing.T) {
	check := func(file protoreflect.FileDescriptor) bool {
		if options, _ := file.Options().(*descriptorpb.FileOptions); strings.HasPrefix(options.GetGoPackage(), "sluice/") {
			t.Errorf("%s is in the global registry: apply server/internal/protofile/unregister.sed", file.Path())
		}
		return true
	}
	protoregistry.GlobalFiles.RangeFiles(check)
	protoregistry.GlobalTypes.RangeMessages(func(m protoreflect.MessageType) bool {
		return check(m.Descriptor().ParentFile())
	})
}

// A workspace with the oracle's module provides etcd's server, on which Sluice's module must not depend.
func TestProgramRunsBothSluiceAndEtcd(t *testing.T) {
	longtest.Only(t)
	external.Need(t)
	dir, ctx := t.TempDir(), testkit.Within(t, 15*time.Minute)
	run := func(args ...string) string {
		var stderr bytes.Buffer
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Env, cmd.Stderr = append(os.Environ(), "GOWORK="+filepath.Join(dir, "go.work")), &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%v: %v\n%s", args, err, &stderr)
		}
		return string(out)
	}
	oracle := filepath.Join(programs.Root(), "bench", "oracle")
	run("go", "work", "init", programs.Root(), oracle)
	run("go", "build", "-ldflags=-s -w", "-o", dir, filepath.Join(oracle, "testdata", "both"))
	if got := run(filepath.Join(dir, "both"), dir); got != "sluice etcd\n" {
		t.Errorf("the program took the locks %q, want sluice and etcd", got)
	}
}

// configFile writes the settings of a member on free ports, followed by extra.
func configFile(t *testing.T, extra string) string {
	dir := t.TempDir()
	path := filepath.Join(dir, "etcd.yaml")
	must(t, os.WriteFile(path, fmt.Appendf(nil, `
name: from-file
data-dir: %q
listen-client-urls: http://127.0.0.1:0
advertise-client-urls: http://127.0.0.1:0
listen-peer-urls: http://127.0.0.1:0
initial-advertise-peer-urls: http://127.0.0.1:0
%s`, filepath.Join(dir, "data"), extra), 0o600))
	return path
}

func TestMemberStartsAndRestartsFromAFile(t *testing.T) {
	core, logs := observer.New(zap.InfoLevel)
	file := configFile(t, "quota-backend-bytes: 123456789\nlog-level: error\nmisspelled: 1")
	m := startReady(t, embed.Config{File: file, Logger: zap.New(core)})
	put(t, m, "kept")
	c := connect(t, m.ClientURLs())
	status, err := c.Status(wait.Context(t), m.ClientURLs()[0])
	must(t, err)
	list, err := c.MemberList(wait.Context(t))
	must(t, err)
	if status.DbSizeQuota != 123456789 || list.Members[0].Name != "from-file" {
		t.Errorf("%s has a quota of %d, want the file's name and quota", list.Members[0].Name, status.DbSizeQuota)
	}
	for _, key := range []string{"log-level", "misspelled"} {
		if logs.FilterField(zap.String("setting", key)).Len() != 1 {
			t.Errorf("the member did not log once that %s has no effect", key)
		}
	}
	if _, err := embed.Start(wait.Context(t), m.Config()); !errors.Is(err, embed.ErrDataDirInUse) {
		t.Errorf("second start: %v", err)
	}
	must(t, m.Close())
	wantValue(t, startReady(t, m.Config()).ClientURLs()[0], "kept")
}

func TestInvalidUseOfAFileIsAnError(t *testing.T) {
	valid := configFile(t, "")
	for text, cfg := range map[string]embed.Config{
		"no such file":                     {File: valid + ".missing"},
		"invalid value for snapshot-count": {File: configFile(t, "snapshot-count: many")},
		"listen-metrics-urls":              {File: configFile(t, "listen-metrics-urls: nowhere")},
		"Config.File excludes":             {File: valid, Flags: []string{"--snapshot-count=5"}},
		"needs enable-distributed-tracing": {File: valid, SpanExporter: tracetest.NewNoopExporter()},
		"ShutdownGrace is negative":        {File: valid, ShutdownGrace: -1},
	} {
		_, err := embed.Start(wait.Context(t), cfg)
		wantError(t, err, text)
	}
	_, err := embed.StartCluster(wait.Context(t), embed.Config{File: valid})
	wantError(t, err, "use Start for Config.File")
}

func TestInProcessClientNeedsNoCertificateButAUser(t *testing.T) {
	slow.Test(t)
	ctx := wait.Context(t)
	m := startReady(t, embed.Config{
		DataDir: t.TempDir(), ClientURLs: []string{"https://127.0.0.1:0"}, Flags: []string{"--auto-tls", "--bcrypt-cost=4"},
	})
	newClient := func(cfg clientv3.Config) *clientv3.Client {
		c, err := m.NewClient(cfg)
		must(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	ok := func(_ any, err error) { t.Helper(); must(t, err) }
	c := newClient(clientv3.Config{})
	watch := c.Watch(ctx, "key", clientv3.WithRev(1))
	ok(c.Put(ctx, "key", "value"))
	if got := <-watch; len(got.Events) != 1 || string(got.Events[0].Kv.Value) != "value" {
		t.Errorf("the watch delivered %+v", got)
	}
	ok(c.Status(ctx, m.ClientURLs()[0]))

	ok(c.UserAdd(ctx, "root", "secret"))
	ok(c.UserGrantRole(ctx, "root", "root"))
	ok(c.AuthEnable(ctx))
	if _, err := c.Get(ctx, "key"); !errors.Is(err, rpctypes.ErrUserEmpty) {
		t.Errorf("get without a user: %v", err)
	}
	ok(newClient(clientv3.Config{Username: "root", Password: "secret"}).Get(ctx, "key"))

	_, err := m.NewClient(clientv3.Config{Endpoints: m.ClientURLs()})
	wantError(t, err, "takes no Endpoints")
	must(t, m.Close()) // with the watch still open
	if _, err := m.NewClient(clientv3.Config{}); !errors.Is(err, embed.ErrClosed) {
		t.Errorf("NewClient after Close: %v", err)
	}
}
