//go:build integration || long

package memory

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

// slowLink reads its first fastBytes at full speed, and then one small buffer per pause.
type slowLink struct {
	net.Conn
	ctx       context.Context
	fastBytes int64
	pause     time.Duration
	read      *atomic.Int64
}

func (l *slowLink) Read(p []byte) (int, error) {
	if l.read.Load() >= l.fastBytes {
		if err := sleep.OrError(l.ctx, l.pause); err != nil {
			return 0, err
		}
	}
	n, err := l.Conn.Read(p[:min(len(p), 32<<10)])
	l.read.Add(int64(n))
	return n, err
}

// listSlowly starts a list over a slowLink, and returns once that has slowed down.
func listSlowly(t *testing.T, d *process.Daemon, prefix string, fastBytes int64, pause time.Duration) <-chan error {
	t.Helper()
	ctx := deadline(t)
	raw, err := net.Dial("tcp", launch.Address(d))
	check(t, err)
	link := &slowLink{Conn: raw, ctx: ctx, fastBytes: fastBytes, pause: pause, read: new(atomic.Int64)}
	var dialed atomic.Bool
	dial := grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
		if dialed.Swap(true) {
			return nil, net.ErrClosed
		}
		return link, nil
	})
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{d.Client}, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{dial},
	})
	check(t, err)
	t.Cleanup(func() { _ = c.Close() })
	done := make(chan error, 1)
	go func() {
		_, err := c.Get(ctx, prefix, clientv3.WithPrefix())
		done <- err
	}()
	for link.read.Load() < fastBytes {
		check(t, sleep.OrError(ctx, 10*time.Millisecond))
	}
	return done
}

// store puts values of 512 KiB.
func store(t *testing.T, c *clientv3.Client, prefix string, mib int) {
	t.Helper()
	value := strings.Repeat("v", 512<<10)
	check(t, loop.Parallel(deadline(t), 2, 2*mib, func(ctx context.Context, i int) error {
		_, err := c.Put(ctx, fmt.Sprint(prefix, i), value)
		return err
	}))
}

// Each list exceeds the read budget of 5 MiB. The slow one makes progress, and would take over a minute.
func TestSlowClientDelaysNoOtherRead(t *testing.T) {
	for _, flag := range []string{smallestLimit, "--read-budget-bytes=5MiB"} {
		d, c := start(t, nil, flag)
		store(t, c, "p/", 12)
		store(t, c, "q/", 6)
		slow := listSlowly(t, d, "p/", 64<<10, 200*time.Millisecond)
		ctx := deadline(t)
		wantKeys(ctx, t, c, 12, "q/", clientv3.WithPrefix())
		wantKeys(ctx, t, c, 1, "q/0")
		series, err := d.Scrape(ctx)
		check(t, err)
		if held := series[`sluice_memory_used_bytes{owner="read-budget"}`]; held < 5<<20 || len(slow) > 0 {
			t.Errorf("%s: the reads returned when %v bytes of the slow response were left", flag, held)
		}
	}
}
