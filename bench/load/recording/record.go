package recording

import (
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"

	"sluice/internal/keyscan"
	"sluice/internal/sleep"
)

// sampleEvery is how often the metrics are read, so that a recording that ends early has rates too.
const sampleEvery = 10 * time.Second

// interruptGrace is how long the member has for its last responses after an interrupt.
const interruptGrace = 6 * time.Second

// Source is what Record reads. It never writes there.
type Source struct {
	Conn        *grpc.ClientConn
	Metrics     []Scraper
	ClusterSize int // 0 if it is not known
	Prefix      string
	Duration    time.Duration // of the watch
	Timeout     time.Duration // of one request
	Rename      bool
	Progress    func(line string)
}

type recorder struct {
	Source
	out     *writer
	renamer *renamer

	events, bytes atomic.Int64 // that the watch has received; the sampler reads them
	heard         atomic.Int64 // the time since began at which the member last responded
	began         time.Time    // of the watch
	lastWrite     time.Duration
	totals        Totals
	first, last   int64  // revisions of the cluster
	member        uint64 // that serves the watch
	progress      progress
}

// Record writes a recording. Once the watch has begun, the end of ctx or of the connection only makes it shorter.
// It fails if the watch cannot keep up with the writes.
func Record(ctx context.Context, s Source, out io.Writer) (Summary, error) {
	return record(ctx, s, out, BytesMax)
}

func record(ctx context.Context, s Source, out io.Writer, bytesMax int64) (summary Summary, err error) {
	zip, _ := gzip.NewWriterLevel(out, gzip.BestSpeed) // the level is valid
	r := &recorder{Source: s, out: &writer{zip: zip, bytesMax: bytesMax}, renamer: newRenamer()}
	header := Header{formatName, Version, time.Now().UTC().Truncate(time.Second), s.Prefix != "", s.Rename}
	if err := write(r.out, header, summaryBytes); err != nil {
		return summary, err
	}
	scan := keyscan.Scan{KV: pb.NewKVClient(s.Conn), Prefix: []byte(s.Prefix), Timeout: s.Timeout}
	err = scan.Run(ctx, func(kv *mvccpb.KeyValue) error {
		if keys := r.totals.StoredKeys; keys%1000 == 0 {
			s.Progress(fmt.Sprintf("listing the keys: %d", keys))
		}
		return r.add(kv, Change{})
	})
	if err != nil {
		return summary, fmt.Errorf("list the keys: %w", rpctypes.Error(err))
	}
	summary, err = r.watch(ctx)
	if err != nil {
		return summary, err
	}
	summary.Header, summary.Totals = header, r.totals
	return summary, errors.Join(write(r.out, line{End: &summary}, 0), zip.Close())
}

func (r *recorder) add(kv *mvccpb.KeyValue, c Change) error {
	c.Key, c.Size, c.Lease = kv.Key, len(kv.Value), r.renamer.lease(kv.Lease)
	if r.Rename {
		c.Key = r.renamer.rename(kv.Key)
	}
	err := write(r.out, line{Change: &c}, summaryBytes)
	if err == nil {
		r.totals.count(&c)
	}
	return err
}

// errComplete ends a watch that has lasted for the whole duration.
var errComplete = errors.New("the recording is complete")

var errSilent = errors.New("the member stopped responding")

// responds reports whether the connection is alive, which a quiet watch does not show. No metric of the recording
// counts this call, and an error from the member serves as well as a response.
func (r *recorder) responds(ctx context.Context) bool {
	call, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	_, _ = grpc_health_v1.NewHealthClient(r.Conn).Check(call, &grpc_health_v1.HealthCheckRequest{})
	if deadline, _ := call.Deadline(); call.Err() != nil || time.Now().After(deadline) {
		return false
	}
	r.heard.Store(int64(time.Since(r.began)))
	return true
}

// watch records the writes. It uses no etcd client, which would hide a lost connection and then deliver the missed
// writes at once.
func (r *recorder) watch(interrupt context.Context) (Summary, error) {
	ctx, end := context.WithCancelCause(context.WithoutCancel(interrupt))
	defer end(nil)
	stream, err := r.open(ctx, end)
	if err != nil {
		return Summary{}, fmt.Errorf("watch the keys: %w", cmp.Or(context.Cause(ctx), rpctypes.Error(err)))
	}
	r.began = time.Now()
	defer context.AfterFunc(interrupt, func() { time.AfterFunc(interruptGrace, func() { end(errSilent) }) })()
	var summary Summary
	var sampling sync.WaitGroup
	sampling.Go(func() {
		lasting, cancel := context.WithTimeout(ctx, r.Duration)
		defer cancel()
		defer context.AfterFunc(interrupt, cancel)()
		summary.Rates, summary.Unmetered = r.sample(lasting)
		if !r.catchUp(ctx, interrupt) && !r.responds(ctx) {
			end(errSilent)
		}
		end(errComplete) // after the last sample, which counts this watch
	})
	sampling.Go(func() {
		for r.responds(ctx) {
			sleep.For(ctx, time.Second)
		}
		end(errSilent)
	})
	cause, failure := r.receive(stream)
	summary.Seconds = time.Since(r.began).Seconds()
	end(cause)
	sampling.Wait()
	switch cause = context.Cause(ctx); {
	case errors.Is(cause, errSilent):
		summary.Short, summary.Seconds = cause.Error(), max(time.Duration(r.heard.Load()), r.lastWrite).Seconds()
	case !errors.Is(cause, errComplete):
		summary.Short = cause.Error()
	case interrupt.Err() != nil && summary.Seconds < r.Duration.Seconds():
		summary.Short = "it was interrupted"
	}
	summary.Share = r.share(interrupt)
	return summary, failure
}

func (r *recorder) open(ctx context.Context, end context.CancelCauseFunc) (pb.Watch_WatchClient, error) {
	late := time.AfterFunc(r.Timeout, func() { end(fmt.Errorf("no response within %v", r.Timeout)) })
	defer late.Stop()
	stream, err := pb.NewWatchClient(r.Conn).Watch(clientv3.WithRequireLeader(ctx), grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return nil, err
	}
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{
		Key: []byte(cmp.Or(r.Prefix, "\x00")), RangeEnd: keyscan.End([]byte(r.Prefix)), Fragment: true,
	}}}) // Recv has its error
	created, err := stream.Recv()
	if err == nil && created.Canceled {
		err = errors.New(created.CancelReason)
	}
	r.first = created.GetHeader().GetRevision()
	r.last, r.progress.revision, r.member = r.first, r.first, created.GetHeader().GetMemberId()
	return stream, err
}

// receive writes the events until the stream ends, and returns why. failure means that the file is unusable.
func (r *recorder) receive(stream pb.Watch_WatchClient) (cause, failure error) {
	for {
		response, err := stream.Recv()
		switch {
		case err != nil:
			return fmt.Errorf("the connection was lost (%s)", rpctypes.ErrorDesc(err)), nil
		case response.CompactRevision != 0:
			return errBehind, fmt.Errorf("%w (a compaction overtook the watch)", errBehind)
		case response.Canceled:
			return fmt.Errorf("the server cancelled the watch (%s)", response.CancelReason), nil
		case len(response.Events) == 0:
			continue
		}
		bytes := proto.Size(response)
		if err := r.progress.advance(response, bytes); err != nil {
			return err, err
		}
		r.events.Add(int64(len(response.Events)))
		r.bytes.Add(int64(bytes))
		r.lastWrite = time.Since(r.began)
		micros := max(r.lastWrite.Microseconds(), 1)
		for _, e := range response.Events {
			c := Change{Micros: micros, Deleted: e.Type == mvccpb.DELETE, Joined: e.Kv.ModRevision == r.last}
			err := r.add(e.Kv, c)
			if errors.Is(err, errFull) {
				return err, nil
			}
			if err != nil {
				return err, err
			}
			r.last = e.Kv.ModRevision
		}
	}
}

// sample reads the metrics until ctx has ended, and once more. It returns the longest rates that it has, or else why not.
func (r *recorder) sample(ctx context.Context) (rates *Rates, unmetered string) {
	take := func() (s sample, err error) {
		s.members, err = scrape(context.WithoutCancel(ctx), r.Metrics, min(r.Timeout, sampleEvery/2))
		s.at = time.Now()
		if s.covers(r.member) { // behind a load balancer, another member may serve the watch
			s.ownWatchers, s.ownEvents, s.ownBytes = 1, float64(r.events.Load()), float64(r.bytes.Load())
		}
		return s, err
	}
	first, failure := take()
	for tick := 1; ctx.Err() == nil; tick++ {
		r.Progress(fmt.Sprintf("watching: %.0f s of %v, %d writes", time.Since(r.began).Seconds(), r.Duration, r.events.Load()))
		if sleep.For(ctx, time.Second) && tick != 1 && tick%int(sampleEvery/time.Second) != 0 || first.members == nil {
			continue
		}
		now, err := take()
		if err == nil && now.restartedSince(first) {
			err = errors.New("a member has restarted")
		}
		if err != nil {
			failure = err
			continue
		}
		rates = now.ratesSince(first)
		rates.ClusterSize = r.ClusterSize
	}
	if rates == nil {
		return nil, cmp.Or(failure, errors.New("the recording is too short")).Error()
	}
	return rates, ""
}

// share returns the part of the cluster's revisions that had a recorded key.
func (r *recorder) share(ctx context.Context) float64 {
	if r.Prefix == "" {
		return 1
	}
	// Without a response, this counts up to the last recorded revision.
	all := max(r.revision(context.WithoutCancel(ctx), time.Second), r.last) - r.first
	if all == 0 {
		return 1
	}
	return float64(r.totals.Revisions) / float64(all)
}
