package adminclient

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"sluice/internal/connflags"
	"sluice/internal/text"
)

const defaultTimeout = 10 * time.Second

// FlagsHelp ends the list of flags in a command's usage text. Help adds the connection flags.
const FlagsHelp = "  -w, --write-out FORMAT\n" + helpIndent + OutputHelp + "; also -o\n"

// OutputHelp describes the flag that an Output is the value of.
const OutputHelp = "table or json"

const helpIndent = "                      "

const connectionHelp = `
Connection flags (etcdctl's variables, such as ETCDCTL_CACERT, apply where no flag is given):
%s
` + OrderHelp + "\n"

// OrderHelp describes how Target chooses the member.
const OrderHelp = `The first of these chooses the member: --endpoints, --data-dir, ETCD_DATA_DIR, ./default.etcd if it
exists (even if its member is down), ETCDCTL_ENDPOINTS, and ` + DefaultEndpoint + "."

// Output is the format of a command's result.
type Output string

// The formats.
const (
	Table Output = "table"
	JSON  Output = "json"
)

// Set implements flag.Value. It also accepts simple, which is etcdctl's default.
func (o *Output) Set(value string) error {
	switch Output(value) {
	case Table, "simple":
		*o = Table
	case JSON:
		*o = JSON
	default:
		return errors.New("the format must be table or json")
	}
	return nil
}

func (o *Output) String() string { return string(*o) }

// Type implements pflag.Value.
func (*Output) Type() string { return "format" }

// Register adds the flag to fs in all its spellings.
func (o *Output) Register(fs *flag.FlagSet) {
	*o = Table
	for _, name := range []string{"write-out", "w", "o"} {
		fs.Var(o, name, "")
	}
}

// Flags are the flags of every command that connects to a running member.
type Flags struct {
	Endpoint string        // the client URLs on the command line, separated by commas
	Timeout  time.Duration // final once Target has returned
	Output   Output
	// AllMembers is set by a command that goes on to client URLs, and so may need credentials even if it starts at an
	// admin socket.
	AllMembers bool

	dataDir string
	conn    connflags.Flags
	environ []string
}

// helpRequest is the error of Parse for --help.
type helpRequest struct{ flags *flag.FlagSet }

func (helpRequest) Error() string { return flag.ErrHelp.Error() }

func (helpRequest) Unwrap() error { return flag.ErrHelp }

// Parse adds the flags to fs and parses args, in which flags and other arguments may be mixed. It returns the other
// arguments.
func (f *Flags) Parse(fs *flag.FlagSet, args, environ []string) (rest []string, err error) {
	f.environ = environ
	f.conn.Register(fs, defaultTimeout)
	f.Output.Register(fs)
	fs.StringVar(&f.dataDir, "data-dir", "", "data `directory` of a member on this machine, instead of --endpoints")
	fs.SetOutput(io.Discard)
	for len(args) > 0 {
		if err := fs.Parse(args); errors.Is(err, flag.ErrHelp) {
			return nil, helpRequest{fs}
		} else if err != nil {
			return nil, err
		}
		if args = fs.Args(); len(args) > 0 {
			rest, args = append(rest, args[0]), args[1:]
		}
	}
	f.Endpoint, f.Timeout = f.conn.Endpoints, f.conn.Timeout
	// The variables may complete the command line, but must not spoil it.
	if completed := f.conn; completed.ReadVariables(f.getenv) != nil || completed.Check() != nil {
		return rest, f.conn.Check()
	}
	return rest, nil
}

func (f *Flags) getenv(name string) string {
	for _, pair := range f.environ {
		if n, v, _ := strings.Cut(pair, "="); n == name && v != "" {
			return v
		}
	}
	return ""
}

// Help returns a command's help. usage is its text, and request is the error of Parse. Flags that usage does not list
// are added from the flag set, so the help and what is generated from it are always complete.
func Help(usage string, request error) string {
	asked, ok := errors.AsType[helpRequest](request)
	if !ok {
		return usage
	}
	before, after, _ := strings.Cut(usage, FlagsHelp)
	var own, connection strings.Builder
	asked.flags.VisitAll(func(f *flag.Flag) {
		_, isOutput := f.Value.(*Output)
		listed := regexp.MustCompile(`(?m)^  (--\S+( \S+)?, )*--` + regexp.QuoteMeta(f.Name) + `[ ,\n]`)
		switch shared := connflags.Has(f.Name) || f.Name == "data-dir"; {
		case shared && f.Usage != "":
			connection.WriteString(describe(f))
		case !shared && !isOutput && !listed.MatchString(usage):
			own.WriteString(describe(f))
		}
	})
	return before + own.String() + FlagsHelp + after + fmt.Sprintf(connectionHelp, &connection)
}

func describe(f *flag.Flag) string {
	value, usage := flag.UnquoteUsage(f)
	switch f.DefValue {
	case "", "0", "0s", "false":
	default:
		usage += " (" + f.DefValue + ")"
	}
	name := strings.TrimRight("  --"+f.Name+" "+strings.ToUpper(value), " ")
	switch {
	case usage == "":
		return name + "\n"
	case len(name)+2 > len(helpIndent):
		return name + "\n" + text.Wrap(helpIndent, helpIndent, usage)
	}
	return text.Wrap(name+helpIndent[len(name):], helpIndent, usage)
}
