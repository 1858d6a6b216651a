package daemon

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"path/filepath"

	"go.uber.org/zap"

	"sluice/server/admin"
)

// listenAdmin binds the admin socket. The data directory must be locked. Only an unusable --admin-socket is an error:
// otherwise the member runs without a socket, and root can still change settings over the client URLs.
func (d *Daemon) listenAdmin(ctx context.Context) (err error) {
	var l net.Listener
	if d.cfg.AdminSocket != "" {
		if l, err = admin.ListenAt(ctx, d.cfg.DataDir, d.cfg.AdminSocket); err != nil {
			return fmt.Errorf("--admin-socket: %w", err)
		}
	} else if l, err = admin.Listen(ctx, d.cfg.DataDir); err != nil {
		d.log.Warn("no socket for changing settings; only root can do so, over a client URL, "+
			"with authentication enabled", zap.Error(err))
		return nil
	}
	path := l.Addr().String()
	if d.cfg.AdminSocket == "" && path == filepath.Join(d.cfg.DataDir, admin.SocketName) {
		d.log.Warn("no usable runtime directory; the admin socket is in the data directory, "+
			"which some tools then cannot copy; set --admin-socket", zap.String("path", path))
	}
	server := newHTTPServer(admin.CheckDataDir(d.cfg.DataDir, admin.Local(d.adminConfig())))
	server.ConnContext = admin.WithCaller
	d.admin = &httpServer{url: url.URL{Scheme: "unix", Path: path}, listener: l, server: server}
	return nil
}

// instance identifies this process to sluice tune.
func (d *Daemon) instance() string {
	if d.admin == nil {
		return admin.Instance("")
	}
	return admin.Instance(d.admin.url.Path)
}

// serveAdmin serves the admin socket, if there is one, until the daemon stops.
func (d *Daemon) serveAdmin() {
	if d.admin == nil {
		return
	}
	d.log.Info("serving settings", zap.String("path", d.admin.url.Path))
	d.tasks.Go(func() {
		_ = d.admin.server.Serve(d.admin.listener) // a failure here does not affect clients
	})
}
