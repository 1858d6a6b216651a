package tune

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sluice/internal/text"
	"sluice/runtime/settings"
	"sluice/server/admin/adminclient"
	"sluice/server/cli/timeparse"
)

const description = `Usage: sluice tune [flags] [name ...] [name=value ...]

Shows or changes the tunable settings of a running member. If any argument is invalid, nothing
changes. The value "default" selects a setting's default. Without --save, a change lasts until the
member stops, or until the end of --for.

  sluice tune                                   all settings, and what a restart would change
  sluice tune --cluster --for 5m log-level=debug
  sluice tune --cluster --for 5m --jaeger jaeger.example.com:4317
  sluice tune --cluster --save quota-backend-bytes=8GiB
  sluice tune --data-dir /var/lib/etcd flight-bytes=2MiB
  sluice tune --endpoint https://host:2379 --user root:secret commit-apply-gap
  sluice tune --advise --endpoint 127.0.0.1:2379
  sluice tune --cluster --endpoint 127.0.0.1:2379 --forget flight-bytes=default
  sluice tune --cluster --endpoint 127.0.0.1:2379 --save --set-rule prefix=/jobs/:keys-max=100000`

// options are the parsed arguments.
type options struct {
	adminclient.Flags
	advise, save, forget  bool
	rules, confirmed      bool
	lasts                 time.Duration // --for
	jaeger                string
	changes               map[string]string
	names                 []string // to show; none is all
	setRules, removeRules []string
}

func (o *options) editsRules() bool { return len(o.setRules)+len(o.removeRules) > 0 }

// writes reports whether the command changes anything.
func (o *options) writes() bool { return len(o.changes) > 0 || o.save || o.forget || o.editsRules() }

// Command returns sluice tune.
func Command() *cobra.Command {
	o := &options{changes: map[string]string{}}
	cmd := &cobra.Command{
		Use: "tune", Short: "Show or change the settings of a running member.", Long: description,
		Args: cobra.MatchAll(o.Load, o.check), RunE: o.runAndPrint,
		ValidArgsFunction: cobra.FixedCompletions(tunableSettings(), cobra.ShellCompDirectiveNoFileComp),
	}
	o.addFlags(cmd.Flags())
	o.Register(cmd)
	return cmd
}

func tunableSettings() (names []string) {
	for s := range settings.All() {
		if s.Tunable {
			names = append(names, s.Name)
		}
	}
	return names
}

func (o *options) runAndPrint(cmd *cobra.Command, _ []string) error {
	out, err := o.run(cmd.Context(), cmd.ErrOrStderr())
	if o.Output != adminclient.JSON {
		out = text.PrintableLines(out) // names, values and errors come from the members
	}
	if err == nil && o.save && o.Output != "json" {
		out += "Saved: this lasts across restarts.\n"
	}
	_, errWrite := io.WriteString(cmd.OutOrStdout(), out)
	return cmp.Or(err, errWrite)
}

// run returns the text to print. With --cluster there can be both a text and an error.
func (o *options) run(ctx context.Context, stderr io.Writer) (string, error) {
	if err := o.resolveMailboxes(); err != nil {
		return "", err
	}
	client, err := o.connect(stderr)
	if err != nil {
		return "", err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	switch {
	case o.advise:
		advice, err := client.Advise(ctx)
		if err != nil {
			return "", err
		}
		if o.Output == "json" {
			return text.JSON(advice, true)
		}
		return advice.Text(), nil
	case o.AllMembers:
		return o.runCluster(ctx, client)
	}
	return o.runMember(ctx, client, stderr)
}

func (o *options) runMember(ctx context.Context, client *Client, stderr io.Writer) (string, error) {
	results, err := o.apply(ctx, []*Member{client.named(ctx, o.writes())})
	if err != nil {
		return "", err
	}
	r, rest := results[0], notes(results, func(settings.Value) []string { return nil })
	switch {
	case r.err != nil:
		return "", r.err
	case o.Output != "json":
		return settingsText(r.Settings, len(o.names) > 0 || o.writes()) + rest, nil
	case len(r.RemovedRules) > 0: // the JSON is a list of settings, with no place for them
		fmt.Fprint(stderr, rest)
	}
	return text.JSON(r.Settings, true)
}

func (o *options) runCluster(ctx context.Context, client *Client) (out string, err error) {
	members, err := client.Members(ctx)
	if err != nil {
		return "", err
	}
	results, err := o.apply(ctx, members)
	switch {
	case err != nil:
		return "", err
	case o.Output == "json":
		out, err = text.JSON(results, true)
	case o.writes():
		out = changesText(results) + notes(results, o.valueNotes)
	default:
		out = clusterText(results) + notes(results, o.valueNotes)
	}
	if failed := slices.DeleteFunc(results, func(r result) bool { return r.err == nil }); len(failed) > 0 {
		err = fmt.Errorf("failed on %d of %d members", len(failed), len(members))
	}
	return out, err
}

func (o *options) addFlags(fs *pflag.FlagSet) {
	fs.BoolVar(&o.advise, "advise", false, "name the cluster's bottleneck in the last minute, and the command to run")
	fs.BoolVar(&o.AllMembers, "cluster", false, "show or change all members, each over its admin socket if that is on "+
		"this machine, and otherwise over its client URL, as root or, without authentication, with a client certificate")
	fs.Func("for", "undo the change after this `duration`, from 1s to 24h; the members do that by themselves", o.setDuration)
	fs.StringVar(&o.jaeger, "jaeger", "", "turn on tracing of every request, and send the spans to this collector's "+
		"`host:port`")
	fs.BoolVar(&o.confirmed, "yes", false, "confirm a change that raises an alarm, or deletes backups or history")
	fs.BoolVar(&o.save, "save", false, "keep the named settings across restarts, in the data directory; a saved value "+
		"overrides the flag, variable or file key")
	fs.BoolVar(&o.forget, "forget", false, "remove the saved values of the named settings")
	fs.BoolVar(&o.rules, "rules", false, "list the quotas, weights and rate limits, which are in admission-shares")
	fs.StringArrayVar(&o.setRules, "set-rule", nil, "add a `rule`, or change the given options of the rule for that "+
		`user or prefix; the value "none" removes an option`)
	fs.StringArrayVar(&o.removeRules, "remove-rule", nil, "remove the rule for this `owner`: user=NAME or prefix=KEY")
}

func (o *options) check(_ *cobra.Command, words []string) error {
	for _, w := range words {
		if err := o.word(w); err != nil {
			return err
		}
	}
	if err := o.addJaeger(); err != nil {
		return err
	}
	if o.rules || o.editsRules() {
		o.names = append(o.names, rulesSetting)
	}
	_, replacesRules := o.changes[rulesSetting]
	switch named := len(o.names)+len(o.changes) > 0; {
	case o.advise && named:
		return errors.New("--advise takes no settings")
	case o.lasts > 0 && (o.save || o.forget):
		return errors.New("--for excludes --save and --forget")
	case o.lasts > 0 && !o.writes():
		return errors.New("--for needs a change")
	case o.save && o.forget:
		return errors.New("--save and --forget exclude each other")
	case o.rules && (o.save || o.forget) && !o.editsRules(), o.forget && o.editsRules():
		return errors.New("to save or forget all rules, name " + rulesSetting + " instead")
	case o.save && !named:
		return errors.New("--save needs a name=value, or a name to save its current value")
	case o.forget && !named:
		return errors.New("--forget needs a name, or a name=value to change the current value too")
	case replacesRules && o.editsRules():
		return errors.New(rulesSetting + "=... replaces all rules, so it excludes --set-rule and --remove-rule")
	case strings.Contains(o.Endpoint, ",") && !o.advise && !o.AllMembers:
		return errors.New("several endpoints need --cluster or --advise")
	}
	return nil
}

func (o *options) setDuration(value string) (err error) {
	if o.lasts, err = timeparse.Span(value); err == nil && (o.lasts < settings.ForMin || o.lasts > settings.ForMax) {
		return errors.New("want 1s to 24h")
	}
	return err
}

// addJaeger turns --jaeger into its three settings. The arguments can choose another rate.
func (o *options) addJaeger() error {
	if o.jaeger == "" {
		return nil
	}
	const rate = "distributed-tracing-sampling-rate"
	o.changes[rate] = cmp.Or(o.changes[rate], "1000000")
	return cmp.Or(o.word("enable-distributed-tracing=true"), o.word("distributed-tracing-address="+o.jaeger))
}

// word takes one argument that is no flag.
func (o *options) word(w string) error {
	name, value, sets := strings.Cut(w, "=")
	switch {
	case name == "":
		return fmt.Errorf("%q has no setting name", w)
	case name == "prefix" || name == "user":
		return fmt.Errorf("%q is a rule: put --set-rule or --remove-rule before it", w)
	case !sets:
		o.names = append(o.names, name)
		return nil
	}
	if _, twice := o.changes[name]; twice {
		return fmt.Errorf("%s is set twice", name)
	}
	o.changes[name] = value
	return nil
}
