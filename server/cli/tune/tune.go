package tune

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"sluice/internal/help"
	"sluice/internal/text"
	"sluice/runtime/settings"
	"sluice/server/access/redact"
	"sluice/server/admin/adminclient"
)

// Verb is the first argument that means this package.
const Verb = "tune"

const exitUsage = 2

var helpPage = help.Page{
	Text: `Usage: sluice tune [flags] [name ...] [name=value ...]

Shows or changes the tunable settings of a running member. If any argument is invalid, nothing
changes. The value "default" selects a setting's default. Without --save, a change lasts until the
member stops.

  sluice tune                                   all settings, and what a restart would change
  sluice tune --data-dir /var/lib/etcd mailbox-propose=8192 batch-propose-bytes=2MiB
  sluice tune --endpoint https://host:2379 --user root:secret commit-apply-gap
  sluice tune --advise --endpoint 127.0.0.1:2379
  sluice tune --cluster --endpoint 127.0.0.1:2379 --save mailbox-propose=8192
  sluice tune --cluster --endpoint 127.0.0.1:2379 --forget mailbox-propose=default
  sluice tune --cluster --endpoint 127.0.0.1:2379 --save --set-rule prefix=/jobs/:keys-max=100000`,
	Flags: []help.Flag{
		{Name: "advise", Help: "name the cluster's bottleneck in the last minute, and the command to run"},
		{Name: "cluster", Help: "show or change all members, each over its admin socket if that is on this " +
			"machine, and otherwise as root over its client URL"},
		{Name: "save", Help: "keep the named settings across restarts, in the data directory; a saved value " +
			"overrides the flag, variable or file key"},
		{Name: "forget", Help: "remove the saved values of the named settings"},
		{Name: "rules", Help: "list the quotas, weights and rate limits, which are in admission-shares"},
		{Name: "set-rule", Value: "RULE", Help: "add a rule, or change the given options of the rule for that " +
			`user or prefix; the value "none" removes an option`},
		{Name: "remove-rule", Value: "WHO", Help: "remove the rule for user=NAME or prefix=KEY"},
	},
}

// options are the parsed arguments.
type options struct {
	adminclient.Flags
	advise, save, forget  bool
	changes               map[string]string
	names                 []string // to show; none is all
	setRules, removeRules []string
}

func (o *options) editsRules() bool { return len(o.setRules)+len(o.removeRules) > 0 }

// writes reports whether the command changes anything.
func (o *options) writes() bool { return len(o.changes) > 0 || o.save || o.forget || o.editsRules() }

var errUsage = errors.New("see sluice tune --help")

// Run carries out the verb. args are those behind it.
func Run(ctx context.Context, args, environ []string, stdout, stderr io.Writer) (code int) {
	stderr = redact.Writer(stderr) // errors quote endpoints
	o, err := parse(args, environ)
	switch {
	case errors.Is(err, flag.ErrHelp):
		adminclient.WriteHelp(stdout, helpPage, err)
		return 0
	case err != nil:
		fmt.Fprintf(stderr, "%v; %v\n", err, errUsage)
		return exitUsage
	}
	out, err := o.run(ctx, stderr)
	if o.Output != adminclient.JSON {
		out = text.PrintableLines(out) // names, values and errors come from the members
	}
	if err == nil && o.save && o.Output != "json" {
		out += "Saved: this lasts across restarts.\n"
	}
	if _, errWrite := io.WriteString(stdout, out); err == nil {
		err = errWrite
	}
	if err != nil {
		fmt.Fprintln(stderr, text.PrintableLines(err.Error()))
		return adminclient.ExitStatus(err)
	}
	return 0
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

func parse(args, environ []string) (*options, error) {
	o := &options{changes: map[string]string{}}
	fs := flag.NewFlagSet(Verb, flag.ContinueOnError)
	fs.BoolVar(&o.advise, "advise", false, "")
	fs.BoolVar(&o.save, "save", false, "")
	fs.BoolVar(&o.forget, "forget", false, "")
	rules := fs.Bool("rules", false, "")
	fs.Func("set-rule", "", func(rule string) error { o.setRules = append(o.setRules, rule); return nil })
	fs.Func("remove-rule", "", func(who string) error { o.removeRules = append(o.removeRules, who); return nil })
	fs.BoolVar(&o.AllMembers, "cluster", false, "")
	words, err := o.Parse(fs, args, environ)
	if err != nil {
		return nil, err
	}
	for _, w := range words {
		if err := o.word(w); err != nil {
			return nil, err
		}
	}
	if *rules || o.editsRules() {
		o.names = append(o.names, rulesSetting)
	}
	_, replacesRules := o.changes[rulesSetting]
	switch named := len(o.names)+len(o.changes) > 0; {
	case o.advise && named:
		return nil, errors.New("--advise takes no settings")
	case o.save && o.forget:
		return nil, errors.New("--save and --forget exclude each other")
	case *rules && (o.save || o.forget) && !o.editsRules(), o.forget && o.editsRules():
		return nil, errors.New("to save or forget all rules, name " + rulesSetting + " instead")
	case o.save && !named:
		return nil, errors.New("--save needs a name=value, or a name to save its current value")
	case o.forget && !named:
		return nil, errors.New("--forget needs a name, or a name=value to change the current value too")
	case replacesRules && o.editsRules():
		return nil, errors.New(rulesSetting + "=... replaces all rules, so it excludes --set-rule and --remove-rule")
	case strings.Contains(o.Endpoint, ",") && !o.advise && !o.AllMembers:
		return nil, errors.New("several endpoints need --cluster or --advise")
	}
	return o, nil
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
