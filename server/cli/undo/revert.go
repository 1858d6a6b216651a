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
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/internal/help"
	"sluice/server/admin/adminclient"
	"sluice/server/cli/undo/kubernetes"
)

// The name of sluice revert, and its line in the usage text.
const (
	RevertVerb    = "revert"
	RevertSummary = "Put keys, or a deleted Kubernetes namespace, back while the cluster runs."
)

var revertHelp = help.Page{
	Text: `Usage: sluice revert KEYS --to-revision N [--apply] [flags]
       sluice revert KEYS --from FILE [--to-revision N] [--apply] [flags]
       sluice revert KEYS --from URL [--to-revision N | --to-time TIME] [--apply] [flags]
       sluice revert --namespace NAME [--from URL] [--apply] [flags]

KEYS is any number of --prefix and --exact-key flags. The command shows how these keys differ
from revision N. With --apply, it writes their old values and deletes the keys that did not exist
then. These are ordinary transactions, which watchers see. A key that changes meanwhile is reported
and not overwritten.

--namespace brings back a deleted Kubernetes namespace while the controllers run. It only creates
keys. Without a revision or time, it goes back to just before the last deletion began. While the
namespace is terminating, it only previews, and names the volumes that can still be saved.

A Kubernetes object is lost if its encryption key or its version seems to be gone, because it would
break its resource for the whole cluster.

A revert is not atomic. If it is interrupted, run it again. Expired leases do not return, so a key
that had one is left as it is.

The exit status is 0 on success, 1 on failure, 2 for invalid arguments, and 3 if keys were left
because they changed meanwhile or are too large, or if a Kubernetes object is lost.`,
	Flags: []help.Flag{
		{Name: "prefix", Value: "PREFIX", Help: `the keys to revert; it may be quoted as in the output, and '""' ` +
			"is every key"},
		{Name: "exact-key", Value: "KEY", Help: "one key to revert"},
		{Name: "only-deleted", Help: "create the missing keys, and never update or delete one"},
		{Name: "namespace", Value: "NAME", Help: "the Kubernetes namespace to bring back"},
		{Name: "etcd-prefix", Value: "PATH", Help: "with --namespace, the API server's flag of this name (/registry)"},
		{Name: "allow-unreadable", Help: "write Kubernetes objects even if their key or version seems to be gone"},
		{Name: "to-revision", Value: "N", Help: "the revision to go back to; with --from, the default is the " +
			"newest there"},
		{Name: "to-time", Value: "TIME", Help: "go back to this time of the archive, such as 90m, 14:05 or " +
			"2030-01-01T12:00:00Z"},
		{Name: "apply", Help: "write the changes"},
		{Name: "unchanged-since", Value: "R", Help: "leave keys that changed after revision R, such as that of a " +
			"preview"},
		{Name: "from", Value: "FILE", Help: "read revision N from a backup or snapshot, instead of the cluster's " +
			"history"},
		{Name: "from", Value: "URL", Help: "read it from the archive at this --archive-url; this needs room for " +
			"one database in $TMPDIR"},
	},
}

// Revert runs sluice revert with the arguments after its name, and returns the exit code.
func Revert(args, environ []string, stdout, stderr io.Writer) int {
	return execute(&revert{}, RevertVerb, revertHelp, args, environ, stdout, stderr)
}

type revert struct {
	keys        selection
	namespace   *kubernetes.Namespace // if set, keys is the API server's prefix
	onlyDeleted bool
	apply       bool
	past        past
	base        int64 // the revision that the past is compared with; 0 for the current one, until it is read

	allowUnreadable bool
	blockers        []kubernetes.Note // of a terminating namespace
}

func (r *revert) parse(f *adminclient.Flags, args, environ []string) error {
	flags := flag.NewFlagSet(RevertVerb, flag.ContinueOnError)
	var spans []span
	var names []string
	flags.Func("prefix", "", func(text string) error {
		if text == "" { // probably an unset shell variable
			return errors.New(`it is empty; to revert every key, use --prefix '""'`)
		}
		prefix, err := parseKey(text)
		spans = append(spans, prefixSpan(prefix))
		return err
	})
	flags.Func("exact-key", "", func(text string) error { // --key is the private key of --cert
		key, err := parseSingleKey(text)
		spans = append(spans, key)
		return err
	})
	flags.Func("namespace", "", func(text string) error {
		names = append(names, text)
		return nil
	})
	etcdPrefix := flags.String("etcd-prefix", kubernetes.DefaultPrefix, "")
	flags.BoolVar(&r.onlyDeleted, "only-deleted", false, "")
	flags.BoolVar(&r.allowUnreadable, "allow-unreadable", false, "")
	r.past.addFlags(flags)
	revisionFlag(flags, "unchanged-since", &r.base)
	flags.BoolVar(&r.apply, "apply", false, "")
	rest, err := f.Parse(flags, args, environ)
	f.Changes = r.apply
	switch {
	case len(names)+len(spans) == 0 && flags.Lookup("key").Value.String() != "" &&
		flags.Lookup("cert").Value.String() == "" && !errors.Is(err, flag.ErrHelp):
		return errors.New("--key is the private key of --cert; to revert one key, use --exact-key")
	case err != nil:
		return err
	case len(rest) > 0:
		return fmt.Errorf("unexpected argument %q", rest[0])
	case len(names) > 1 || len(names) > 0 && len(spans) > 0:
		return errors.New("--namespace can be given only once, and not with --prefix or --exact-key")
	case len(names) == 1:
		namespace, err := kubernetes.NewNamespace(*etcdPrefix, names[0])
		r.namespace, r.keys = &namespace, selection{prefixSpan(namespace.Prefix())}
		return cmp.Or(err, r.past.check())
	case len(spans) == 0:
		return errors.New("--namespace, --exact-key or --prefix is required")
	case *etcdPrefix != kubernetes.DefaultPrefix:
		return errors.New("--etcd-prefix needs --namespace")
	case !r.past.chosen() && r.past.live():
		return cmp.Or(r.past.check(), errors.New("--to-revision or --from is required"))
	}
	r.keys = newSelection(spans)
	return r.past.check()
}

func (*revert) offline() bool { return false }

func (r *revert) run(ctx context.Context, c *cluster, out printer) error {
	report, err := r.plan(ctx, c)
	if ctx.Err() != nil {
		return errors.New("interrupted; nothing was changed")
	} else if err != nil {
		for _, note := range r.blockers { // they need no past
			_, _ = fmt.Fprint(c.stderr, noteRow(note, " "))
		}
		return err
	}
	if report.Terminating {
		report.Applied = false
	}
	out.difference(report)
	if err := out.flush(); err != nil {
		return err
	}
	if report.Applied {
		c.announceWrites()
		err = writeStages(ctx, c, report.stages)
	}
	out.result(report)
	switch {
	case err != nil:
		err = fmt.Errorf("%w; to continue, run the command again with %s", err, report.sameAgain())
	case r.apply && report.Terminating:
		err = fmt.Errorf("%s is still terminating, so its objects would be deleted again", r.namespace)
	case r.apply && report.count(conflict)+report.count(tooLarge)+report.lost() > 0:
		err = errKeysLeft
	}
	return cmp.Or(err, out.flush())
}

// stagePause lets the controllers of Kubernetes see one stage before the next is written.
const stagePause = time.Second

func writeStages(ctx context.Context, c *cluster, stages [][]*change) error {
	for i, stage := range stages {
		if i > 0 {
			time.Sleep(stagePause)
		}
		if err := write(ctx, c, stage); err != nil {
			return err
		}
	}
	return nil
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
