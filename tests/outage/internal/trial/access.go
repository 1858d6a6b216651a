package trial

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

const user, password = "root", "password"

// rootToken authenticates the trial's own clients, so that they need no login during a fault.
type rootToken struct{ atomic.Pointer[string] }

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (r *rootToken) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	if token := r.Load(); token != nil {
		return map[string]string{rpctypes.TokenFieldNameSwagger: *token}, nil
	}
	return nil, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (*rootToken) RequireTransportSecurity() bool { return false }

// authFlags selects JWTs. etcd rejects a simple token now and then even without a fault.
func (t *trial) authFlags() ([]string, error) {
	key := filepath.Join(t.dir, "jwt.key")
	return []string{"--bcrypt-cost=4", "--auth-token=jwt,sign-method=HS256,ttl=1h,priv-key=" + key},
		os.WriteFile(key, []byte(rand.Text()+rand.Text()), 0o600)
}

func (t *trial) enableAuth(ctx context.Context) error {
	c := t.members[0].client
	return retry(ctx, setupMax, func(ctx context.Context) error {
		_, errAdd := c.UserAdd(ctx, user, password) // these fail if an earlier attempt has got further
		_, errGrant := c.UserGrantRole(ctx, user, "root")
		_, errEnable := c.AuthEnable(ctx)
		login, err := c.Authenticate(ctx, user, password)
		if err != nil {
			return errors.Join(errAdd, errGrant, errEnable, err)
		}
		t.token.Store(&login.Token)
		return nil
	})
}

// startBalancer forwards the connections to one address to the voters in rotation. It has no health check, but skips
// a member that refuses the connection.
func (t *trial) startBalancer(ctx context.Context) (address string, err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	turn := 0
	dial := func() (server net.Conn, err error) {
		for i := 0; i < voters && server == nil; i++ {
			server, err = net.Dial("tcp", strings.TrimPrefix(t.members[turn%voters].Client, "http://"))
			turn++
		}
		return server, err
	}
	carry := func(to, from net.Conn) {
		defer context.AfterFunc(ctx, func() { _ = from.Close() })()
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	t.background.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			server, err := dial()
			if err != nil {
				_ = client.Close()
				continue
			}
			t.background.Go(func() { carry(server, client) })
			t.background.Go(func() { carry(client, server) })
		}
	})
	return listener.Addr().String(), nil
}
