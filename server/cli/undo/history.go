package undo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/runtime/backup/archive/replay"
	"sluice/server/admin/adminclient"
)

const historyHelp = `Usage: sluice history KEY [--from URL] [flags]
       sluice history --prefix PREFIX [--from URL] [flags]

Lists the changes that the cluster still has, oldest first, and ends at the current revision. If
compaction has removed older ones, it says so and starts with the keys that existed at that point.
A key may be quoted as in the output. -o json prints one object per line, with whole values.

With --from, it lists the changes in the archive instead, with their times and users, and needs no
cluster. A time that starts with ~ is not exact.`

// History returns sluice history.
func History() *cobra.Command {
	h, flags := &history{}, &adminclient.Flags{AllMembers: true}
	cmd := &cobra.Command{
		Use: "history", Short: "List the changes of a key or a prefix, deletions included.", Long: historyHelp,
		Args: cobra.MatchAll(flags.Load, h.check),
		RunE: func(cmd *cobra.Command, _ []string) error { return execute(cmd, flags, h) },
	}
	h.source.archive.Progress = func(step string, _, total int64) {
		if total == 0 { // a retry, or the choice of a timeline
			cmd.PrintErrln(step)
		}
	}
	h.addFlags(cmd.Flags())
	flags.Register(cmd)
	return cmd
}

type history struct {
	span         span
	from         int64 // 0 for all
	onlyDeleted  bool
	source       source
	since, until time.Time

	last int64 // the revision of the last change that was listed
}

func (h *history) addFlags(flags *pflag.FlagSet) {
	flags.Func("prefix", "list the changes of all keys with this `prefix`", func(text string) error {
		prefix, err := parseKey(text)
		h.span = prefixSpan(prefix)
		return err
	})
	revisionFlag(flags, &h.from, "from-revision", "start at revision `N`")
	flags.BoolVar(&h.onlyDeleted, "only-deleted", false, "list only deletions")
	h.source.addFlags(flags, "read the archive at this `URL`; this needs room for one database in $TMPDIR")
	timeFlag(flags, &h.since, "since", "with --from, start at this `time`, such as 90m, 14:05 or 2030-01-01T12:00:00Z")
	timeFlag(flags, &h.until, "until", "with --from, end at this `time`")
}

func (h *history) check(_ *cobra.Command, keys []string) (err error) {
	switch {
	case h.source.file != "":
		return fmt.Errorf("--from needs an archive, but %s is neither a URL nor a directory", h.source.file)
	case !h.offline() && (!h.since.IsZero() || !h.until.IsZero() || h.source.archive.History != ""):
		return errors.New("--since, --until and --timeline need --from with an archive")
	case !h.until.IsZero() && h.until.Before(h.since):
		return errors.New("--until is before --since")
	case h.span.key != nil && len(keys) == 0:
		return nil
	case h.span.key != nil || len(keys) != 1:
		return errors.New("expected either one key or --prefix PREFIX")
	}
	h.span, err = parseSingleKey(keys[0])
	return err
}

func (h *history) offline() bool { return h.source.archived() }

func (h *history) run(ctx context.Context, c *cluster, out printer) error {
	if h.offline() {
		return h.listArchive(ctx, out)
	}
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

// listArchive lists the changes in the archive, and then the revisions that it covered.
func (h *history) listArchive(ctx context.Context, out printer) error {
	window := replay.Window{FromRevision: h.from, Since: h.since, Until: h.until}
	covered, err := h.source.archive.Changes(ctx, window, func(c replay.Change) bool {
		if !h.wants(c.Event) {
			return true
		}
		h.last = c.Event.GetKv().GetModRevision()
		out.event(changeName(c.Event), c.Event.GetKv(), &origin{c.Time, c.Exact, c.User})
		return out.flush() == nil
	})
	if ctx.Err() != nil {
		err = errInterrupted
	}
	if err == nil {
		out.archiveEnd(covered, h.last > 0)
	} else if h.last > 0 {
		err = fmt.Errorf("the list is incomplete from revision %d: %w", h.last, err)
	}
	return cmp.Or(out.flush(), err)
}

// survivors lists the records that are older than the compaction, and were kept because they were current.
func (h *history) survivors(ctx context.Context, c *cluster, compacted int64, out printer) error {
	out.compacted(compacted)
	if h.onlyDeleted {
		return nil
	}
	for kv, err := range c.records(ctx, h.span, compacted) {
		if err != nil {
			return err
		}
		if kv.ModRevision < compacted {
			h.last = compacted
			out.event("kept", kv, nil)
		}
	}
	return nil
}

// watch lists the changes of the revisions from start to end, or returns the revision of a compaction in its way.
func (h *history) watch(ctx context.Context, c *cluster, start, end int64, out printer) (compacted int64, _ error) {
	request := &pb.WatchCreateRequest{Key: h.span.key, RangeEnd: h.span.end, StartRevision: start}
	return c.watch(ctx, request, end, func(events []*mvccpb.Event) error {
		for _, event := range events {
			if h.wants(event) {
				h.last = event.GetKv().GetModRevision()
				out.event(changeName(event), event.GetKv(), nil)
			}
		}
		return out.flush()
	})
}

func (h *history) wants(event *mvccpb.Event) bool {
	return h.span.contains(event.GetKv().GetKey()) && (!h.onlyDeleted || event.Type == mvccpb.Event_DELETE)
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
