package otlp

import (
	"context"
	"crypto/tls"
	"sync"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

// TLSFiles names the files that the environment adds to Config.TLS. Those it does not add are empty.
type TLSFiles struct{ CA, Cert, Key string }

// reloadingUploader reconnects between two exports when the TLS configuration has changed.
type reloadingUploader struct {
	*connection
	current func() *tls.Config
	mu      sync.RWMutex // exports share the connection; replacing it waits for them
}

func newReloadingUploader(to destination, current func() *tls.Config) *reloadingUploader {
	to.tls = current()
	return &reloadingUploader{connection: &connection{to: to}, current: current}
}

func (u *reloadingUploader) UploadTraces(ctx context.Context, spans []*tracepb.ResourceSpans) error {
	u.mu.RLock()
	if u.current() != u.to.tls {
		u.mu.RUnlock()
		if err := u.reconnect(ctx); err != nil {
			return err
		}
		u.mu.RLock()
	}
	defer u.mu.RUnlock()
	return u.connection.UploadTraces(ctx, spans)
}

func (u *reloadingUploader) reconnect(ctx context.Context) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	next := &connection{to: u.to}
	next.to.tls = u.current()
	if next.to.tls == u.to.tls {
		return nil // another export has done it
	}
	if err := next.Start(ctx); err != nil {
		return err
	}
	_ = u.Stop(ctx) // nothing is in flight on the old connection
	u.connection = next
	return nil
}
