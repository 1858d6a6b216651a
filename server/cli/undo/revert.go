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
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/server/admin/adminclient"
	"sluice/server/cli/cmdline"
	"sluice/server/cli/undo/kubernetes"
)

const revertHelp = `Usage: sluice revert KEYS --to-revision N [--apply] [flags]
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
because they changed meanwhile or are too large, or if a Kubernetes object is lost.`

// Revert returns sluice revert.
func Revert() *cobra.Command {
	r, flags := &revert{}, &adminclient.Flags{AllMembers: true}
	cmd := &cobra.Command{
		Use: "revert", Short: "Put keys, or a deleted Kubernetes namespace, back while the cluster runs.",
		Long: revertHelp, Args: cobra.MatchAll(r.checkKeyFlag, flags.Load, cmdline.NoArgs, r.check),
		RunE: func(cmd *cobra.Command, _ []string) error {
			flags.Changes = r.apply
			return execute(cmd, flags, r)
		},
	}
	r.addFlags(cmd.Flags())
	flags.Register(cmd)
	return cmd
}

type revert struct {
	// The flags from which check derives keys and namespace.
	prefixes, exactKeys, namespaces []string
	etcdPrefix                      string

	keys        selection
	namespace   *kubernetes.Namespace // if set, keys is the API server's prefix
	onlyDeleted bool
	apply       bool
	past        past
	base        int64 // the revision that the past is compared with; 0 for the current one, until it is read

	allowUnreadable bool
	blockers        []kubernetes.Note // of a terminating namespace
}

func (r *revert) addFlags(flags *pflag.FlagSet) {
	flags.StringArrayVar(&r.prefixes, "prefix", nil,
		"revert the keys with this `prefix`; it may be quoted as in the output, and '\"\"' is every key")
	flags.StringArrayVar(&r.exactKeys, "exact-key", nil, "one `key` to revert") // --key is the private key of --cert
	flags.BoolVar(&r.onlyDeleted, "only-deleted", false, "create the missing keys, and never update or delete one")
	flags.StringArrayVar(&r.namespaces, "namespace", nil, "the `name` of the Kubernetes namespace to bring back")
	flags.StringVar(&r.etcdPrefix, "etcd-prefix", kubernetes.DefaultPrefix,
		"with --namespace, the `path` in the API server's flag of this name")
	flags.BoolVar(&r.allowUnreadable, "allow-unreadable", false,
		"write Kubernetes objects even if their key or version seems to be gone")
	flags.BoolVar(&r.apply, "apply", false, "write the changes")
	revisionFlag(flags, &r.base, "unchanged-since",
		"leave keys that changed after revision `R`, such as that of a preview")
	r.past.addFlags(flags)
}

// checkKeyFlag explains the mistake of selecting a key with --key.
func (r *revert) checkKeyFlag(cmd *cobra.Command, _ []string) error {
	selected := len(r.prefixes)+len(r.exactKeys)+len(r.namespaces) > 0
	if !selected && cmd.Flag("key").Value.String() != "" && cmd.Flag("cert").Value.String() == "" {
		return errors.New("--key is the private key of --cert; to revert one key, use --exact-key")
	}
	return nil
}

// spans returns the keys that --prefix and --exact-key select.
func (r *revert) spans() (spans []span, _ error) {
	for _, text := range r.prefixes {
		if text == "" { // probably an unset shell variable
			return nil, errors.New(`--prefix is empty; to revert every key, use --prefix '""'`)
		}
		prefix, err := parseKey(text)
		if err != nil {
			return nil, fmt.Errorf("--prefix: %w", err)
		}
		spans = append(spans, prefixSpan(prefix))
	}
	for _, text := range r.exactKeys {
		key, err := parseSingleKey(text)
		if err != nil {
			return nil, fmt.Errorf("--exact-key: %w", err)
		}
		spans = append(spans, key)
	}
	return spans, nil
}

func (r *revert) check(*cobra.Command, []string) error {
	spans, err := r.spans()
	switch {
	case err != nil:
		return err
	case len(r.namespaces) > 1 || len(r.namespaces) > 0 && len(spans) > 0:
		return errors.New("--namespace can be given only once, and not with --prefix or --exact-key")
	case len(r.namespaces) == 1:
		namespace, err := kubernetes.NewNamespace(r.etcdPrefix, r.namespaces[0])
		r.namespace, r.keys = &namespace, selection{prefixSpan(namespace.Prefix())}
		return cmp.Or(err, r.past.check())
	case len(spans) == 0:
		return errors.New("--namespace, --exact-key or --prefix is required")
	case r.etcdPrefix != kubernetes.DefaultPrefix:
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
