package backend

import (
	"context"
	"errors"
	"io"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/internal/progress"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

type slowWriter struct{}

func (slowWriter) Write(p []byte) (int, error) {
	wait.Advance(progress.Interval)
	return len(p), nil
}

func TestLongScansAndSnapshotsShowTheirProgress(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		r := start(t, Config{Path: dbPath(t), Logger: zap.New(core), UnsafeNoFsync: true})
		for i := range int64(3) {
			r.Writer().Put(Key, revKey(i, 0), make([]byte, streamChunkBytes))
		}
		r.commit(1)
		view := r.Acquire()
		ScanRecords(view, "scanning", func(_, _ []byte) bool {
			wait.Advance(progress.Interval)
			return true
		})
		view.Release()
		defer r.serve(1)()
		advanced := func(step string) {
			t.Helper()
			lines := logs.FilterField(zap.String("step", step)).All()
			logs.TakeAll()
			if len(lines) < 3 {
				t.Fatalf("%s: %d lines", step, len(lines))
			}
			if f := lines[2].ContextMap(); f["done"] == lines[1].ContextMap()["done"] || f["total"] == nil {
				t.Errorf("%s: %v follows %v", step, f, lines[1].ContextMap())
			}
		}
		advanced("scanning")

		stream, err := r.Snapshot(t.Context())
		noError(t, err)
		_, err = stream.WriteTo(slowWriter{})
		noError(t, errors.Join(err, stream.Close()))
		advanced(sendingSnapshot)

		_, content, err := r.Download(t.Context(), func(context.Context, Reader) error { return nil })
		noError(t, err)
		_, err = io.Copy(slowWriter{}, content)
		noError(t, errors.Join(err, content.Close()))
		advanced(sendingSnapshot)
	})
}

func TestCheckOfASnapshotsPagesEndsWithItsContextAndIsNoDamage(t *testing.T) {
	r := start(t, Config{Path: dbPath(t)})
	defer r.serve(1)()
	stream, err := r.pinStream(t.Context())
	noError(t, err)
	defer func() { noError(t, stream.Close()) }()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := stream.checkPages(ctx, stream.base); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error", err)
	}
	noError(t, r.monitor.damage())
}
