package diagnoses

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/bench/launch"
	"sluice/internal/sleep"
)

// injection is a fault at work. It lasts until its context ends.
type injection struct {
	*cluster
	running errgroup.Group
	lag     atomic.Int64 // of the newest event of the lagging watchers
}

func (f *injection) begin(ctx context.Context) (err error) {
	f.begun.Store(true)
	if f.incident != nil {
		return f.incident.begin(ctx, f)
	}
	if f.second != nil {
		f.setSyncs(f.second.syncs)
	}
	switch f.fault {
	case slowDisk, etcdDisk:
		f.repeat(ctx, func() error { return f.slowSyncs(ctx) })
	case longLink, distantLeader:
		f.setRoundTrip(f.delay)
		context.AfterFunc(ctx, func() { f.setRoundTrip(0) })
	case none, memoryLimit, expensive, logins:
		err = f.addClients(ctx)
	case starvation:
		f.running.Go(func() error { return starve(ctx, f.Members[f.target].PID()) })
	case pauses:
		f.repeat(ctx, func() error { return f.pause(ctx) })
	case smallLimit:
		_, err = f.tune(ctx, f.target, f.limit)
	case flood:
		err = f.flood(ctx)
	case slowWatchers:
		err = f.watch(ctx)
	case job:
		err = f.defragment(ctx)
	}
	return err
}

func (f *injection) setSyncs(delays []time.Duration) {
	for i, delay := range delays {
		f.delaySyncs[i](delay)
	}
}

// slowSyncs delays the syncs until ctx ends, or causes one stall.
func (f *injection) slowSyncs(ctx context.Context) error {
	f.setSyncs(f.syncs)
	if f.course == intermittent {
		time.Sleep(100 * time.Millisecond)
	} else {
		<-ctx.Done()
	}
	f.setSyncs(make([]time.Duration, f.members))
	return sleep.OrError(ctx, 2*time.Second+rand.N(time.Second))
}

func (f *injection) setRoundTrip(d time.Duration) {
	for from := range f.members {
		for to := range f.members {
			if f.hits(from) || f.hits(to) {
				f.Links.DelayOneWay(name(from), name(to), d/2)
			}
		}
	}
}

func (f *injection) repeat(ctx context.Context, step func() error) {
	f.running.Go(func() error {
		for {
			if err := step(); ctx.Err() != nil {
				return nil
			} else if err != nil {
				return err
			}
		}
	})
}

func (f *injection) pause(ctx context.Context) error {
	d := f.Members[f.target]
	if err := sleep.OrError(ctx, f.delay/2+rand.N(f.delay)); err != nil {
		return err
	}
	if err := d.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	time.Sleep(f.delay)
	return d.Signal(syscall.SIGCONT)
}

func (f *injection) flood(ctx context.Context) error {
	const writers = 256
	value := strings.Repeat("x", f.size)
	for range f.conns {
		client, err := f.connect("batch", f.target)
		if err != nil {
			return err
		}
		for key := range writers / f.conns {
			f.repeat(ctx, func() error {
				if _, err := client.Put(ctx, fmt.Sprint("/flood/", key), value); err != nil {
					return sleep.OrError(ctx, 5*backoff)
				}
				return nil
			})
		}
	}
	return nil
}

// watch opens watchers of all keys. It avoids etcd's client, which would buffer their events without limit.
func (f *injection) watch(ctx context.Context) error {
	conn, err := grpc.NewClient(launch.Address(f.Members[f.target]), grpc.WithInitialWindowSize(1<<16),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return err
	}
	f.repeat(ctx, func() error {
		response, err := stream.Recv()
		if err != nil || len(response.Events) == 0 {
			return err
		}
		written, err := strconv.ParseInt(string(response.Events[0].Kv.Value), 10, 64)
		f.lag.Store(time.Now().UnixNano() - written)
		time.Sleep(f.delay)
		return err
	})
	create := &pb.WatchCreateRequest{Key: []byte(prefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(prefix))}
	for i := 0; i < f.size && err == nil; i++ {
		err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	}
	return err
}

// defragment runs one defragmentation after the other. Their short timeout keeps the member from pacing them.
func (f *injection) defragment(ctx context.Context) error {
	client, err := f.connect("root", f.target)
	if err != nil {
		return err
	}
	f.repeat(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		if _, err := client.Defragment(ctx, client.Endpoints()[0]); ctx.Err() == nil {
			return err
		}
		return nil
	})
	return nil
}

// volume makes all syncs of a member wait while a defragmentation's copy is written, at perMiB for each MiB.
func volume(perMiB time.Duration) func(file string) {
	var busy sync.Mutex
	written := map[string]int64{}
	return func(file string) {
		busy.Lock()
		defer busy.Unlock()
		var info syscall.Stat_t
		if path, _ := os.Readlink(file); strings.Contains(path, "db.tmp") && syscall.Stat(file, &info) == nil {
			time.Sleep(perMiB * time.Duration(512*(info.Blocks-written[path])) / (1 << 20))
			written[path] = info.Blocks
		}
	}
}
