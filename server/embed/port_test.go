package embed_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"sluice/server/embed"
	"sluice/tests/testkit/wait"
)

// Regenerating the code of a service would silently undo this.
func TestNoDescriptorIsRegisteredGlobally(t *testing.T) {
	check := func(file protoreflect.FileDescriptor) bool {
		if options, _ := file.Options().(*descriptorpb.FileOptions); strings.HasPrefix(options.GetGoPackage(), "sluice/") {
			t.Errorf("%s is in the global registry: apply server/rpc/protofile/unregister.sed", file.Path())
		}
		return true
	}
	protoregistry.GlobalFiles.RangeFiles(check)
	protoregistry.GlobalTypes.RangeMessages(func(m protoreflect.MessageType) bool {
		return check(m.Descriptor().ParentFile())
	})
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
