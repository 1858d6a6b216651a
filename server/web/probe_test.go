package web

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestCancelledProbeLogsNoError(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	member := &fakeMember{leader: 1, read: func(ctx context.Context, _ bool) error { return ctx.Err() }}
	handler := newWeb(member, func(c *Config) { c.Logger = zap.New(core) }).Client()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/readyz", nil))
	if logs.FilterLevelExact(zap.WarnLevel).Len() != 1 || logs.Len() != 1 {
		t.Errorf("want one warning, got %v", logs.All())
	}
}
