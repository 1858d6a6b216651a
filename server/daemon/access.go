package daemon

import (
	"context"

	"sluice/server/access/privilege"
	"sluice/stages/apply/auth"
)

func (d *Daemon) roles() privilege.Roles {
	return privilege.Roles{Monitor: d.cfg.Text("monitor-role"), Backup: d.cfg.Text("backup-role")}
}

// admit runs a check for root on an HTTP request, and also admits the roles of its route.
func (d *Daemon) admit(ctx context.Context, checkRoot func(context.Context) error) error {
	return privilege.Admit(ctx, func() *auth.Table { return d.member.Tables().Auth }, checkRoot)
}

func (d *Daemon) checkToken(ctx context.Context, token string) error {
	return d.admit(ctx, func(ctx context.Context) error { return d.clients.CheckRootToken(ctx, token) })
}

func (d *Daemon) checkPassword(ctx context.Context, name, password string) error {
	return d.admit(ctx, func(ctx context.Context) error { return d.clients.CheckRootPassword(ctx, name, password) })
}

// checkCaller goes by the token, or by the certificate if token is empty.
func (d *Daemon) checkCaller(ctx context.Context, token string) error {
	return d.admit(ctx, func(ctx context.Context) error { return d.clients.CheckAdmin(ctx, token) })
}
