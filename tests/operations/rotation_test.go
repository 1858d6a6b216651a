//go:build long

package operations

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/bench/process"
	"sluice/tests/testkit/pki"
)

// putOnce writes over a new connection, as the user that the certificate names.
func putOnce(ctx context.Context, url string, cfg *tls.Config, key string) error {
	if _, _, err := fetch(ctx, url+"/version", cfg); err != nil { // the etcd client would retry a failed handshake
		return err
	}
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, TLS: cfg, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	return errOf(c.Put(ctx, key, "v"))
}

// strictLoad sends requests of which none may fail.
type strictLoad struct {
	t        *testing.T
	settings sync.RWMutex // guards client; read-locked for the length of a request
	client   *tls.Config
	counts   []*atomic.Int64
	stop     func()
}

// startStrictLoad uses each member over an old connection, over new client connections and over new peer connections.
func startStrictLoad(t *testing.T, c *process.Cluster, client *tls.Config) *strictLoad {
	l := &strictLoad{t: t, client: client}
	running, cancel := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	l.stop = func() { cancel(); workers.Wait() }
	t.Cleanup(l.stop)
	repeat := func(pause time.Duration, request func(context.Context) error) {
		count := new(atomic.Int64)
		l.counts = append(l.counts, count)
		workers.Go(func() {
			for ; running.Err() == nil; time.Sleep(pause) {
				ctx, done := context.WithTimeout(context.Background(), waitTimeout)
				l.settings.RLock()
				if err := request(ctx); err != nil {
					t.Errorf("a request failed: %v", err)
				}
				l.settings.RUnlock()
				done()
				count.Add(1)
			}
		})
	}
	for _, d := range c.Members {
		old := connect(t, "", d)
		lease, err := old.Grant(bounded(t), 600)
		check(t, err)
		repeat(2*time.Millisecond, func(ctx context.Context) error {
			return errors.Join(errOf(old.Put(ctx, "k", "v")), errOf(old.Get(ctx, "k")),
				errOf(old.KeepAliveOnce(ctx, lease.ID)))
		})
		repeat(20*time.Millisecond, func(ctx context.Context) error { return putOnce(ctx, d.Client, l.client, "k") })
		repeat(20*time.Millisecond, func(ctx context.Context) error {
			_, _, err := fetch(ctx, d.Peer+"/version", l.client)
			return err
		})
	}
	return l
}

func (l *strictLoad) useClient(client *tls.Config) {
	l.settings.Lock()
	l.client = client
	l.settings.Unlock()
	l.awaitRequests()
}

// awaitRequests waits until each kind of request has been made a few more times, and returns the total so far.
func (l *strictLoad) awaitRequests() (total int64) {
	var want []int64
	for _, count := range l.counts {
		want = append(want, count.Load()+3)
	}
	for i, count := range l.counts {
		eventually(l.t, func(context.Context) error {
			if count.Load() < want[i] {
				return fmt.Errorf("worker %d is stuck", i)
			}
			return nil
		})
		total += count.Load()
	}
	return total
}

// The steps are those of docs/security.md.
func TestCARotationUnderLoadFailsNoRequest(t *testing.T) {
	t.Parallel()
	oldCA, newCA := pki.NewCA(t, "old"), pki.NewCA(t, "new")
	var files []*secrets
	for _, how := range []replacement{inPlace, byRename, bySymlink} {
		files = append(files, newSecrets(t, how, oldCA, oldCA.Issue(t, "member")))
	}
	oldApp, newApp := oldCA.Issue(t, "app"), newCA.Issue(t, "app")
	c := secureCluster(t, oldApp.TLS(oldCA), files...)
	for _, d := range c.Members {
		d.Extra = append(d.Extra, "--election-timeout=3000") // an election would fail requests
	}
	check(t, c.Start(t.Context()))
	enableAuth(t, c.Members[0])
	load := startStrictLoad(t, c, oldApp.TLS(oldCA))
	load.useClient(oldApp.TLS(oldCA, newCA))
	for _, s := range files {
		s.trust(oldCA, newCA)
		load.awaitRequests()
	}
	for _, s := range files {
		id := newCA.Issue(t, "member")
		s.write("cert", id.CertPEM)
		load.awaitRequests() // with a key that does not match
		s.write("key", id.KeyPEM)
		load.awaitRequests()
	}
	load.useClient(newApp.TLS(newCA))
	for _, s := range files {
		s.trust(newCA)
		load.awaitRequests()
	}
	t.Logf("%d rounds of requests", load.awaitRequests())
	load.stop()

	for _, d := range c.Members {
		d.TLS = newApp.TLS(newCA)
		expectHandshakes(t, false, oldApp.TLS(newCA), d.Client, d.Peer)
		expectHandshakes(t, false, newApp.TLS(oldCA), d.Client, d.Peer)
		if err := putOnce(bounded(t), d.Client, d.TLS, "z"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
			t.Errorf("a write that the certificate's user may not make: %v", err)
		}
	}
	// A restarted member has never known the old CA. The others must dial it and accept it with their reloaded files:
	// as leader, it gets their lease renewals over connections that they open.
	restarted := c.Members[0]
	restarted.Kill()
	startDaemon(t, restarted)
	makeLeader(t, "root", c, restarted)
	for _, d := range c.Members {
		client := connect(t, "", d)
		eventually(t, func(ctx context.Context) error {
			lease, err := client.Grant(ctx, 600)
			if err != nil {
				return err
			}
			return errOf(client.KeepAliveOnce(ctx, lease.ID))
		})
	}
}
