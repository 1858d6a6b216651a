package daemon

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"

	"go.uber.org/zap"

	"sluice/internal/datadir"
	"sluice/server/admin"
	"sluice/server/admin/adminsocket"
)

// listenAdmin binds the admin socket. The data directory must be locked. Only an unusable --admin-socket is an error:
// otherwise the member runs without a socket, and root can still change settings over the client URLs.
func (d *Daemon) listenAdmin(ctx context.Context) error {
	if d.admin != nil { // the member has waited for its cluster
		return nil
	}
	options := adminsocket.Options{
		DataDir: d.cfg.DataDir, Path: d.cfg.Text("admin-socket"), NoLink: !d.cfg.Bool("admin-socket-link"),
		Network: d.machine.Network,
		Unreferenced: func(err error) {
			d.log.Warn("commands cannot find the admin socket by --data-dir; use --endpoints", zap.Error(err))
		},
	}
	l, err := options.Listen(ctx)
	if err != nil && options.Path != "" {
		if !d.ignoreFailed("admin-socket", err) {
			return fmt.Errorf("--admin-socket: %w", err)
		}
		options.Path = ""
		l, err = options.Listen(ctx)
	}
	if err != nil {
		d.log.Warn("no socket for changing settings; only root can do so, over a client URL, "+
			"with authentication enabled", zap.Error(err))
		return nil
	}
	path := l.Addr().String()
	if d.cfg.Text("admin-socket") == "" && path == filepath.Join(d.cfg.DataDir, datadir.AdminLink) {
		d.log.Warn("no usable runtime directory; the admin socket is in the data directory, "+
			"which some tools then cannot copy; set --admin-socket", zap.String("path", path))
	}
	d.admin = &httpServer{url: url.URL{Scheme: "unix", Path: path}, listener: l}
	return nil
}

// serveAdmin serves the admin socket, if there is one, with handler in place of any earlier one.
func (d *Daemon) serveAdmin(handler http.Handler) {
	d.adminHandler.Store(&handler)
	if d.admin == nil || d.admin.server != nil {
		return
	}
	d.admin.server = newHTTPServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		(*d.adminHandler.Load()).ServeHTTP(w, r)
	}))
	d.admin.server.ConnContext = admin.WithCaller
	d.log.Info("serving settings", zap.String("path", d.admin.url.Path))
	d.tasks.Go(func() {
		_ = d.admin.server.Serve(d.admin.listener) // a failure here does not affect clients
	})
}
