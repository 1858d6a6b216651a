package adminclient

import (
	"errors"
	"flag"
	"io"
	"slices"
	"strings"
	"time"

	"sluice/internal/connflags"
	"sluice/internal/help"
)

const defaultTimeout = 10 * time.Second

// OutputFlag describes the flag that an Output is the value of.
var OutputFlag = help.Flag{Name: "write-out", Short: "w", Value: "FORMAT", Help: "table or json; also -o"}

// OrderHelp describes how Target chooses the member.
const OrderHelp = `The first of these chooses the member: --endpoints, --data-dir, ETCD_DATA_DIR, ./default.etcd if it
exists (even if its member is down), ETCDCTL_ENDPOINTS, and ` + DefaultEndpoint + `. A command that changes
something refuses a directory that no flag names, if ETCDCTL_ENDPOINTS may lead to another cluster.`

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
	// Changes is set by a command that changes something, and so must not guess between two clusters.
	Changes bool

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
		args = fs.Args()
		if len(args) > 0 {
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

func (f *Flags) getenv(name string) string { return Getenv(f.environ, name) }

// Getenv returns the value of a variable in a command's environment, or "".
func Getenv(environ []string, name string) string {
	for _, pair := range environ {
		if n, v, _ := strings.Cut(pair, "="); n == name && v != "" {
			return v
		}
	}
	return ""
}

// WriteHelp writes a command's help. request is the error of Parse. Flags that the page does not list are added from
// the flag set, so the help and what is generated from it are always complete.
func WriteHelp(out io.Writer, page help.Page, request error) {
	page.Flags = slices.Clone(page.Flags)
	if asked, ok := errors.AsType[helpRequest](request); ok {
		asked.flags.VisitAll(func(f *flag.Flag) {
			_, isOutput := f.Value.(*Output)
			listed := slices.ContainsFunc(page.Flags, func(other help.Flag) bool { return other.Name == f.Name })
			switch shared := connflags.Has(f.Name) || f.Name == "data-dir"; {
			case shared && f.Usage != "":
				page.Connection = append(page.Connection, help.OfFlag(f))
			case !shared && !isOutput && !listed:
				page.Flags = append(page.Flags, help.OfFlag(f))
			}
		})
	}
	page.Flags, page.Notes = append(page.Flags, OutputFlag), OrderHelp
	_ = help.Write(out, page) // there is nowhere to report an error
}
