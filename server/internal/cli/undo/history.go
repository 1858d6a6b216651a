package undo

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/server/internal/adminclient"
)

// The name of sluice history, and its line in the usage text.
const (
	HistoryVerb    = "history"
	HistorySummary = "List the changes of a key or a prefix, deletions included."
)

const historyHelp = `Usage: sluice history KEY [flags]
       sluice history --prefix PREFIX [flags]

Lists the changes that the cluster still has, oldest first, and ends at the current revision. If
compaction has removed older ones, it says so and starts with the keys that existed at that point.
A key may be quoted as in the output. -o json prints one object per line, with whole values.

Flags:
  --prefix PREFIX     list the changes of all keys with this prefix
  --from-revision N   start at revision N
`

// progressInterval is the time between progress requests. etcd drops those that arrive while a watcher catches up.
const progressInterval = 100 * time.Millisecond

// History runs sluice history with the arguments after its name, and returns the exit code.
func History(args, environ []string, stdout, stderr io.Writer) int {
	return execute(&history{}, HistoryVerb, historyHelp, args, environ, stdout, stderr)
}

type history struct {
	span span
	from int64 // 0 for all

	last int64 // the revision of the last change that was listed
}

func (h *history) parse(f *adminclient.Flags, args, environ []string) error {
	flags := flag.NewFlagSet(HistoryVerb, flag.ContinueOnError)
	flags.Func("prefix", "", func(text string) error {
		prefix, err := parseKey(text)
		h.span = prefixSpan(prefix)
		return err
	})
	revisionFlag(flags, "from-revision", &h.from)
	keys, err := f.Parse(flags, args, environ)
	switch {
	case err != nil:
		return err
	case h.span.key != nil && len(keys) == 0:
		return nil
	case h.span.key != nil || len(keys) != 1:
		return errors.New("expected either one key or --prefix PREFIX")
	}
	key, err := parseKey(keys[0])
	if h.span.key = []byte(key); err == nil && key == "" {
		return errors.New("the key is empty")
	}
	return err
}

func (h *history) run(ctx context.Context, c *cluster, out printer) error {
	end, err := c.revision(ctx, h.span)
	if err != nil {
		return err
	}
	if h.from > end {
		return fmt.Errorf("revision %d is in the future: the cluster is at revision %d", h.from, end)
	}
	compacted, err := h.watch(ctx, c, max(h.from, 1), end, out)
	if compacted > 0 && h.last == 0 {
		end = max(end, compacted)
		if err = h.survivors(ctx, c, compacted, out); err == nil {
			compacted, err = h.watch(ctx, c, compacted, end, out)
		}
	}
	switch {
	case err != nil:
	case compacted > 0:
		err = fmt.Errorf("the cluster has compacted revision %d meanwhile", compacted)
	default:
		out.historyEnd(end, h.last > 0)
	}
	if err != nil && h.last > 0 {
		err = fmt.Errorf("the list is incomplete from revision %d: %w", h.last, err)
	}
	return cmp.Or(out.flush(), err)
}

// survivors lists the records that are older than the compaction, and were kept because they were current.
func (h *history) survivors(ctx context.Context, c *cluster, compacted int64, out printer) error {
	out.compacted(compacted)
	for kv, err := range c.records(ctx, h.span, compacted) {
		if err != nil {
			return err
		}
		if kv.ModRevision < compacted {
			h.last = compacted
			out.event("kept", kv)
		}
	}
	return nil
}

// watch lists the changes of the revisions from start to end, or returns the revision of a compaction in its way.
func (h *history) watch(ctx context.Context, c *cluster, start, end int64, out printer) (compacted int64, _ error) {
	streamCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(c.conns[0]).Watch(c.authorized(streamCtx))
	if err != nil {
		return 0, plain(err)
	}
	create := &pb.WatchCreateRequest{Key: h.span.key, RangeEnd: h.span.end, StartRevision: start, Fragment: true}
	go sendRequests(stream, create)
	for {
		silence := time.AfterFunc(c.timeout, cancel)
		got, err := stream.Recv()
		inTime := silence.Stop()
		switch {
		case ctx.Err() != nil:
			return 0, errInterrupted
		case !inTime:
			return 0, errors.New("no response within --timeout")
		case err != nil:
			return 0, plain(err)
		case got.CompactRevision > 0:
			return got.CompactRevision, nil
		case got.Canceled:
			return 0, fmt.Errorf("the watch was refused: %s", got.CancelReason)
		case !got.Created && len(got.Events) == 0 && got.GetHeader().GetRevision() >= end:
			return 0, nil
		}
		for _, event := range got.Events {
			if event.GetKv().GetModRevision() > end {
				return 0, nil
			}
			h.last = event.GetKv().GetModRevision()
			out.event(changeName(event), event.GetKv())
		}
		if err := out.flush(); err != nil {
			return 0, err
		}
	}
}

// sendRequests creates the watcher, and asks for its progress until the stream ends. Recv reports why it ended.
func sendRequests(stream pb.Watch_WatchClient, create *pb.WatchCreateRequest) {
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	for stream.Send(request) == nil {
		time.Sleep(progressInterval)
		request = &pb.WatchRequest{
			RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
		}
	}
}

func changeName(event *mvccpb.Event) string {
	switch {
	case event.Type == mvccpb.Event_DELETE:
		return "delete"
	case event.GetKv().GetVersion() == 1:
		return "create"
	}
	return "update"
}
