package embed_test

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.uber.org/zap"

	"sluice/server/embed"
)

// This is the API of the last release. No other package is offered to programs. The tests stop compiling if one of
// these names is removed or changes its type.
var (
	_ = []error{embed.ErrClosed, embed.ErrRemoved, embed.ErrRestart, embed.ErrDataDirInUse}

	_ func(context.Context, embed.Config) (*embed.Member, error)    = embed.Start
	_ func(context.Context, ...embed.Config) (embed.Cluster, error) = embed.StartCluster

	_ = embed.Config{
		Name: "", DataDir: "", File: "",
		ClientURLs: []string(nil), PeerURLs: []string(nil), Flags: []string(nil),
		Logger: (*zap.Logger)(nil), ShutdownGrace: time.Duration(0), SpanExporter: sdktrace.SpanExporter(nil),
	}

	_ []*embed.Member = embed.Cluster(nil)
	_ releasedCluster = embed.Cluster(nil)
	_ releasedMember  = (*embed.Member)(nil)
)

type releasedCluster interface {
	ClientURLs() []string
	Close() error
	WaitReady(context.Context) error
}

type releasedMember interface {
	releasedCluster
	Config() embed.Config
	Done() <-chan struct{}
	ID() uint64
	NewClient(clientv3.Config) (*clientv3.Client, error)
	PeerURLs() []string
}
