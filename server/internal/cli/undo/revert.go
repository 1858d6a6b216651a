package undo

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/server/internal/adminclient"
)

// The name of sluice revert, and its line in the usage text.
const (
	RevertVerb    = "revert"
	RevertSummary = "Put the keys of a prefix back to an earlier revision while the cluster runs."
)

const revertHelp = `Usage: sluice revert --prefix PREFIX --to-revision N [--apply] [flags]
       sluice revert --prefix PREFIX --from FILE [--to-revision N] [--apply] [flags]
       sluice revert --prefix PREFIX --from URL [--to-revision N | --to-time TIME] [--apply] [flags]

Shows how the keys with a prefix differ from revision N. With --apply, it writes their old values
and deletes the keys that did not exist then. These are ordinary transactions, which watchers see.
A key that changes meanwhile is reported and not overwritten.

A revert is not atomic. If it is interrupted, run it again. Expired leases do not return, so a key
that had one is left as it is.

The exit status is 0 on success, 1 on failure, 2 for invalid arguments, and 3 if keys were left
because they changed meanwhile or are too large.

Flags:
  --prefix PREFIX     the keys to revert; it may be quoted as in the output, and '""' is every key
  --to-revision N     the revision to go back to; with --from, the default is the newest there
  --from FILE         read revision N from a backup or snapshot, instead of the cluster's history
  --from URL          read it from the archive at this --archive-url; this needs room for one
                      database in $TMPDIR
  --to-time TIME      go back to this time (RFC 3339) of the archive
  --archive-endpoint URL, --archive-credentials FILE, --identity FILE, --history NAME
                      how to read the archive; see sluice archive --help
  --apply             write the changes
  --unchanged-since R
                      leave keys that changed after revision R, such as that of a preview
`

// Revert runs sluice revert with the arguments after its name, and returns the exit code.
func Revert(args, environ []string, stdout, stderr io.Writer) int {
	return execute(&revert{}, RevertVerb, revertHelp, args, environ, stdout, stderr)
}

type revert struct {
	span  span
	apply bool
	past  past
	base  int64 // the revision that the past is compared with; 0 for the current one, until it is read
}

func (r *revert) parse(f *adminclient.Flags, args, environ []string) error {
	flags := flag.NewFlagSet(RevertVerb, flag.ContinueOnError)
	flags.Func("prefix", "", func(text string) error {
		if text == "" { // probably an unset shell variable
			return errors.New(`it is empty; to revert every key, use --prefix '""'`)
		}
		prefix, err := parseKey(text)
		r.span = prefixSpan(prefix)
		return err
	})
	r.past.addFlags(flags)
	revisionFlag(flags, "unchanged-since", &r.base)
	flags.BoolVar(&r.apply, "apply", false, "")
	rest, err := f.Parse(flags, args, environ)
	switch {
	case err != nil:
		return err
	case len(rest) > 0:
		return fmt.Errorf("unexpected argument %q", rest[0])
	case r.span.key == nil:
		return errors.New("--prefix is required")
	}
	return r.past.check()
}

func (r *revert) run(ctx context.Context, c *cluster, out printer) error {
	changes, err := r.plan(ctx, c)
	if ctx.Err() != nil {
		return errors.New("interrupted; nothing was changed")
	} else if err != nil {
		return err
	}
	report := revertReport{Target: r.past.revision, Base: r.base, Applied: r.apply, changes: changes}
	out.difference(report)
	if err := out.flush(); err != nil {
		return err
	}
	if r.apply {
		err = write(ctx, c, changes)
	}
	out.result(report)
	switch {
	case err != nil:
		err = fmt.Errorf("%w; to continue, run the command again with --unchanged-since %d", err, r.base)
	case report.count(conflict)+report.count(tooLarge) > 0:
		err = errKeysLeft
	}
	return cmp.Or(err, out.flush())
}

// plan reads both revisions and returns their difference.
func (r *revert) plan(ctx context.Context, c *cluster) ([]*change, error) {
	if r.past.archive.URL != "" {
		if _, err := c.revision(ctx, r.span); err != nil { // before a long download
			return nil, err
		}
		dir, err := os.MkdirTemp("", "sluice-revert-")
		if err != nil {
			return nil, err
		}
		defer func() { _ = os.RemoveAll(dir) }() // the directory is private
		if err := r.past.download(ctx, dir); err != nil {
			return nil, err
		}
	}
	current, err := c.revision(ctx, r.span)
	if err != nil {
		return nil, err
	}
	r.base = cmp.Or(r.base, current)
	newest, target := r.base, r.past.fileRecords(ctx, r.span)
	live := r.past.file == ""
	if live {
		newest, target = max(r.base, r.past.revision), c.records(ctx, r.span, r.past.revision)
	}
	if newest > current {
		return nil, fmt.Errorf("revision %d is in the future: the cluster is at revision %d", newest, current)
	}
	changes, err := difference(c.records(ctx, r.span, r.base), target)
	if errors.Is(err, rpctypes.ErrCompacted) && live && r.past.revision < r.base {
		err = fmt.Errorf("%w; use --from with an archive or a backup that has revision %d", err, r.past.revision)
	}
	if err != nil {
		return nil, err
	}
	_, err = c.dropExpired(ctx, changes)
	return changes, err
}

// write sends transactions until every change has an outcome.
func write(ctx context.Context, c *cluster, changes []*change) error {
	core := newCore(changes)
	for batch := core.next(); len(batch) > 0; batch = core.next() {
		var got pb.TxnResponse
		switch err := c.call(ctx, pb.KV_Txn_FullMethodName, transaction(batch), &got); {
		case err == nil && got.Succeeded:
			core.committed(batch)
		case err == nil:
			present, err := c.present(ctx, batch)
			if err != nil {
				return err
			}
			core.guardFailed(batch, present)
		case errors.Is(err, rpctypes.ErrTooManyOps) && len(batch) > 1:
			core.refusedOps(batch)
		case errors.Is(err, rpctypes.ErrRequestTooLarge):
			core.refusedSize(batch)
		case errors.Is(err, rpctypes.ErrLeaseNotFound):
			if dropped, lookupErr := c.dropExpired(ctx, batch); !dropped {
				return cmp.Or(lookupErr, err)
			}
		default:
			return err
		}
	}
	return nil
}
