package tune

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"sluice/runtime/settings"
)

// Verb is the first argument that means this package.
const Verb = "tune"

// Exit codes.
const (
	exitRefused = 1
	exitUsage   = 2
)

const usage = `Usage: sluice tune [flags] [name ...] [name=value ...]

Shows or changes the tunable settings of a running member. If any value is invalid, nothing changes.
A change lasts until the member stops. To keep it, set the flag, variable or file key of the same name.

  sluice tune                                   all settings of the member in ./default.etcd
  sluice tune --data-dir /var/lib/etcd mailbox-persist=128 batch-propose-bytes=2MiB
  sluice tune --endpoint https://host:2379 --user root:secret commit-apply-gap

Flags:
  --data-dir DIR      data directory of a member on this machine (ETCD_DATA_DIR, else default.etcd)
  --endpoint URL      client URL of a member, instead of its data directory
  --user NAME:PASS    root credentials, if authentication is enabled (ETCDCTL_USER)
  --token TOKEN       root token, instead of --user
  --cacert FILE       CA for verifying the member's certificate
  --cert FILE         client certificate
  --key FILE          private key for --cert
  --insecure-skip-tls-verify
                      do not check the member's certificate
  --timeout TIME      timeout of the whole command (10s)
  -o FORM             table or json (table)
`

// options are what the arguments say.
type options struct {
	dataDir, endpoint, user, token string
	caFile, certFile, keyFile      string
	insecure                       bool
	timeout                        time.Duration
	form                           string
	changes                        map[string]string
	names                          []string // to show; none is all
}

var errUsage = errors.New("sluice tune --help tells more")

// Run carries out the verb. args are those behind it.
func Run(ctx context.Context, args, environ []string, stdout, stderr io.Writer) (code int) {
	o, err := parse(args, environ)
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprint(stdout, usage)
		return 0
	case err != nil:
		fmt.Fprintf(stderr, "%v; %v\n", err, errUsage)
		return exitUsage
	}
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	list, err := o.call(ctx)
	if err == nil {
		list, err = o.chosen(list)
	}
	if err == nil {
		err = o.print(stdout, list)
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitRefused
	}
	return 0
}

func parse(args, environ []string) (*options, error) {
	env := func(name, otherwise string) string {
		for _, pair := range environ {
			if n, v, _ := strings.Cut(pair, "="); n == name && v != "" {
				return v
			}
		}
		return otherwise
	}
	o := &options{changes: map[string]string{}}
	fs := flag.NewFlagSet(Verb, flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.StringVar(&o.dataDir, "data-dir", env("ETCD_DATA_DIR", "default.etcd"), "")
	fs.StringVar(&o.endpoint, "endpoint", "", "")
	fs.StringVar(&o.user, "user", env("ETCDCTL_USER", ""), "")
	fs.StringVar(&o.token, "token", "", "")
	fs.StringVar(&o.caFile, "cacert", "", "")
	fs.StringVar(&o.certFile, "cert", "", "")
	fs.StringVar(&o.keyFile, "key", "", "")
	fs.BoolVar(&o.insecure, "insecure-skip-tls-verify", false, "")
	fs.DurationVar(&o.timeout, "timeout", 10*time.Second, "")
	fs.StringVar(&o.form, "o", "table", "")
	for len(args) > 0 { // flags may stand behind settings too
		if err := fs.Parse(args); err != nil {
			return nil, err
		}
		if args = fs.Args(); len(args) == 0 {
			break
		}
		if err := o.word(args[0]); err != nil {
			return nil, err
		}
		args = args[1:]
	}
	switch {
	case o.form != "table" && o.form != "json":
		return nil, fmt.Errorf("-o is table or json, not %q", o.form)
	case o.timeout <= 0:
		return nil, errors.New("--timeout must be above 0")
	case (o.certFile == "") != (o.keyFile == ""):
		return nil, errors.New("--cert and --key belong together")
	}
	return o, nil
}

// word takes one argument that is no flag.
func (o *options) word(w string) error {
	name, value, sets := strings.Cut(w, "=")
	switch {
	case name == "":
		return fmt.Errorf("%q names no setting", w)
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

// chosen are the settings to show: those that were named or changed.
func (o *options) chosen(list []settings.Value) ([]settings.Value, error) {
	if len(o.names) == 0 {
		return list, nil
	}
	for _, name := range o.names {
		if !slices.ContainsFunc(list, func(v settings.Value) bool { return v.Name == name }) {
			return nil, fmt.Errorf("there is no setting %q", name)
		}
	}
	return slices.DeleteFunc(list, func(v settings.Value) bool {
		_, changed := o.changes[v.Name]
		return !changed && !slices.Contains(o.names, v.Name)
	}), nil
}

func (o *options) print(w io.Writer, list []settings.Value) error {
	if o.form == "json" {
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		return e.Encode(list)
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NAME\tVALUE\tUNIT\tRANGE\tORIGIN\tMEANING")
	for _, v := range list {
		bounds := ""
		if v.Min != "" {
			bounds = v.Min + " .. " + v.Max
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n", v.Name, shown(v.Value), v.Unit, bounds, origin(v), v.Help)
	}
	return t.Flush()
}

func shown(value string) string {
	if value == "" {
		return "-"
	}
	return value
}

// origin says where a value comes from, in words.
func origin(v settings.Value) string {
	if v.At == nil {
		return string(v.Origin)
	}
	return fmt.Sprintf("changed from %s at %s by %s", shown(v.Start), v.At.Format("2006-01-02 15:04:05"), v.By)
}
