//go:build integration || long

package memory

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// startWithPrefix returns a member under the smallest limit, of which 40 MiB are usable. Its value cache is full, and
// it has so many MB under "p/", in keys of cacheValueBytes.
func startWithPrefix(t *testing.T, mb int, flags ...string) (*process.Daemon, *clientv3.Client) {
	t.Helper()
	d, c := start(t, nil, append(flags, smallestLimit, "--unsafe-no-fsync")...)
	ctx := deadline(t)
	write := func(prefix string, mb int) {
		for i := range mb {
			_, err := c.Do(ctx, megabyteTxn(prefix, i))
			check(t, err)
		}
	}
	write("cached/", 11)
	write("p/", mb)
	return d, c
}

func watchPrefix(ctx context.Context, c *clientv3.Client, opts ...clientv3.OpOption) clientv3.WatchChan {
	opts = append(opts, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
	events := c.Watch(ctx, "p/", opts...)
	<-events
	return events
}

func TestDeletionOfAnySizeIsDeliveredWithinTheLimit(t *testing.T) {
	for name, test := range map[string]struct {
		mb   int
		flag string
	}{
		"below the usable memory": {40, "--auth-recheck-watches=false"},
		"below the limit":         {46, "--auth-recheck-watches=true"},
		"above the limit":         {70, "--auth-recheck-watches=false"},
		"held whole by grpc-go":   {15, "--transport=grpc-go"},
	} {
		t.Run(name, func(t *testing.T) {
			d, c := startWithPrefix(t, test.mb, test.flag)
			ctx := deadline(t)
			whole := connect(t, d)
			watchers := []clientv3.WatchChan{
				watchPrefix(ctx, c, clientv3.WithFragment()), watchPrefix(ctx, whole), watchPrefix(ctx, whole),
			}
			used := peakDuring(t, d, func() error {
				if _, err := c.Delete(ctx, "p/", clientv3.WithPrefix()); err != nil {
					return err
				}
				for i, events := range watchers {
					response, values := <-events, 0
					for _, ev := range response.Events {
						if string(ev.PrevKv.GetValue()) == filler[:cacheValueBytes] {
							values++
						}
					}
					if values != test.mb*cacheOps {
						t.Errorf("watcher %d got %d of %d previous values: %v", i, values, test.mb*cacheOps, response.Err())
					}
				}
				return nil
			})
			t.Logf("%d MiB of anonymous memory", used>>20)
			if used >= 64<<20 {
				t.Error("the member has exceeded its limit of 64 MiB")
			}
		})
	}
}

// watchWhole watches "p/" without fragments, and returns a function that counts the events of the next response.
func watchWhole(t *testing.T, c *clientv3.Client, opts ...grpc.CallOption) (events func() int) {
	t.Helper()
	opts = append(opts, grpc.MaxCallRecvMsgSize(1<<30))
	stream, err := pb.NewWatchClient(c.ActiveConnection()).Watch(deadline(t), opts...)
	check(t, err)
	create := &pb.WatchCreateRequest{Key: []byte("p/"), RangeEnd: []byte("p0"), PrevKv: true}
	check(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
	return func() int {
		response, err := stream.Recv()
		check(t, err)
		return len(response.Events)
	}
}

// watchJSON is like watchWhole, through the gateway.
func watchJSON(t *testing.T, d *process.Daemon) (events func() int) {
	t.Helper()
	create := strings.NewReader(`{"create_request":{"key":"cC8=","range_end":"cDA=","prev_kv":true}}`)
	request, err := http.NewRequestWithContext(deadline(t), http.MethodPost, d.Client+"/v3/watch", create)
	check(t, err)
	response, err := http.DefaultClient.Do(request)
	check(t, err)
	t.Cleanup(func() { _ = response.Body.Close() })
	lines := bufio.NewReader(response.Body)
	return func() int {
		line, err := lines.ReadString('\n')
		check(t, err)
		return strings.Count(line, "DELETE")
	}
}

func TestLargeResponseIsDeliveredInEveryEncoding(t *testing.T) {
	grpcGo, packed := []string{"--transport=grpc-go"}, []grpc.CallOption{grpc.UseCompressor(gzip.Name)}
	for name, test := range map[string]struct {
		mb           int
		flags        []string
		options      []grpc.CallOption
		random, json bool
	}{
		"grpc-go":                      {mb: 46, flags: grpcGo},
		"incompressible via grpc-go":   {mb: 28, flags: grpcGo, options: packed, random: true},
		"compressed":                   {mb: 70, options: packed},
		"incompressible":               {mb: 28, options: packed, random: true},
		"incompressible from one view": {mb: 19, options: packed, random: true},
		"JSON":                         {mb: 46, json: true},
		"JSON from one view":           {mb: 19, json: true},
	} {
		t.Run(name, func(t *testing.T) {
			d, c := startWithPrefix(t, 0, test.flags...)
			ctx, value := deadline(t), make([]byte, cacheValueBytes)
			for i := range test.mb * cacheOps {
				if test.random {
					_, _ = rand.Read(value) // it cannot fail
				}
				_, err := c.Put(ctx, fmt.Sprint("p/", i), string(value))
				check(t, err)
			}
			var next func() int
			if test.json {
				next = watchJSON(t, d)
			} else {
				next = watchWhole(t, c, test.options...)
			}
			events := next() // the watcher is created
			used := peakDuring(t, d, func() error {
				_, err := c.Delete(ctx, "p/", clientv3.WithPrefix())
				events = next()
				return err
			})
			t.Logf("%d MiB of anonymous memory", used>>20)
			// grpc-go needs the whole message in memory, so the limit does not hold for it.
			if events != test.mb*cacheOps || used >= 64<<20 && test.flags == nil {
				t.Errorf("got %d events, at %d of 64 MiB", events, used>>20)
			}
		})
	}
}

// grpc-go cannot send a message in pieces.
func TestWatcherThatIsCancelledForSizeRecoversAndIsReported(t *testing.T) {
	d, c := startWithPrefix(t, 56, "--transport=grpc-go")
	ctx := deadline(t)
	events := watchPrefix(ctx, c)
	deletion, err := c.Delete(ctx, "p/", clientv3.WithPrefix())
	check(t, err)
	cancelled := <-events
	if !errors.Is(cancelled.Err(), rpctypes.ErrCompacted) {
		t.Fatalf("got %d events and the error %v", len(cancelled.Events), cancelled.Err())
	}
	wantKeys(ctx, t, c, 0, "p/", clientv3.WithPrefix(), clientv3.WithRev(cancelled.CompactRevision))
	cancelled = <-watchPrefix(ctx, c, clientv3.WithRev(cancelled.CompactRevision))
	if cancelled.CompactRevision != deletion.Header.Revision+1 {
		t.Errorf("a watcher that resumes at revision %d is sent to %d", deletion.Header.Revision, cancelled.CompactRevision)
	}
	series, err := d.Scrape(ctx)
	check(t, err)
	if n := series[`sluice_admission_refused_total{gate="answer-bytes"}`]; n != 2 {
		t.Errorf("%v cancellations are counted, want 2", n)
	}
	reason := fmt.Sprintf("the events of revision %d exceed", deletion.Header.Revision)
	if n := strings.Count(testkit.WholeLog(t, d), reason); n != 1 {
		t.Errorf("the reason is logged %d times", n)
	}
}

func TestCompactionDuringALargeResponseNeverStripsPreviousValues(t *testing.T) {
	t.Run("from one view", func(t *testing.T) { compactDuringResponse(t, 15, false) })
	t.Run("in pieces", func(t *testing.T) { compactDuringResponse(t, 30, true) })
}

func compactDuringResponse(t *testing.T, mb int, cancelled bool) {
	d, c := startWithPrefix(t, mb)
	check(t, clients(deadline(t), d, 1, func(ctx context.Context, conn *grpc.ClientConn, _ int) error {
		stream, err := load{prevKV: true}.watch(ctx, conn, "p/", 0)
		if err != nil {
			return err
		}
		_, err = c.Delete(ctx, "p/", clientv3.WithPrefix())
		if err := errors.Join(err, compactOnceSent(ctx, d, c, float64(mb)*1e6)); err != nil {
			return err
		}
		response, err := stream.Recv()
		events := response.GetEvents()
		if slices.ContainsFunc(events, func(ev *mvccpb.Event) bool { return ev.PrevKv == nil }) {
			return errors.New("an event lacks its previous value")
		}
		if compacted := response.GetCompactRevision(); compacted > 0 != cancelled || len(events) < mb*cacheOps != cancelled {
			return errors.Join(err, fmt.Errorf("got %d events and the compacted revision %d", len(events), compacted))
		}
		return nil
	}))
}

// compactOnceSent compacts when the member has begun to send so many bytes to its clients.
func compactOnceSent(ctx context.Context, d *process.Daemon, c *clientv3.Client, bytes float64) error {
	for {
		series, err := d.Scrape(ctx)
		if err != nil || series["etcd_network_client_grpc_sent_bytes_total"] >= bytes {
			return errors.Join(err, compaction.run(ctx, c))
		}
	}
}

func TestProxyPassesOnACompactionDuringALargeResponse(t *testing.T) {
	d, c := startWithPrefix(t, 40)
	proxy, err := d.GRPCProxy()
	check(t, err)
	testkit.Start(t, proxy)
	ctx, client := deadline(t), connect(t, proxy)
	events := watchPrefix(ctx, client)
	check(t, client.RequestProgress(ctx))
	<-events // the proxy is watching
	check(t, proxy.Signal(syscall.SIGSTOP))
	_, err = c.Delete(ctx, "p/", clientv3.WithPrefix())
	check(t, errors.Join(err, compactOnceSent(ctx, d, c, 30e6), proxy.Signal(syscall.SIGCONT)))
	if r := <-events; !errors.Is(r.Err(), rpctypes.ErrCompacted) || len(r.Events) > 0 {
		t.Errorf("got %d events and the error %v", len(r.Events), r.Err())
	}
}
