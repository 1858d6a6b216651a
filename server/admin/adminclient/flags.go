package adminclient

import (
	"cmp"
	"errors"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sluice/internal/connflags"
	"sluice/internal/help"
	"sluice/server/cli/cmdline"
)

const defaultTimeout = 10 * time.Second

// OrderHelp describes how Target chooses the member.
const OrderHelp = `The first of these chooses the member: --endpoints, --data-dir, ETCD_DATA_DIR, ./default.etcd if it
exists (even if its member is down), ETCDCTL_ENDPOINTS, and ` + DefaultEndpoint + `. If that choice falls on
ETCD_DATA_DIR or ./default.etcd while ETCDCTL_ENDPOINTS may name another cluster, a command changes
nothing: give --endpoints or --data-dir.`

// Output is the format of a command's result.
type Output string

// The formats.
const (
	Table Output = "table"
	JSON  Output = "json"
)

// Set implements pflag.Value. It also accepts simple, which is etcdctl's default.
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

// Register adds the flag to cmd in all its spellings.
func (o *Output) Register(cmd *cobra.Command) {
	*o = Table
	cmd.Flags().VarP(o, "write-out", "w", "table or json; also -o")
	cmd.Flags().VarPF(o, "o", "o", "").Hidden = true // a flag can have only one shorthand
	formats := cobra.FixedCompletions([]string{string(JSON), string(Table)}, cobra.ShellCompDirectiveNoFileComp)
	for _, name := range []string{"write-out", "o"} {
		_ = cmd.RegisterFlagCompletionFunc(name, formats) // it fails only for an unknown flag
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
	getenv  func(name string) string
}

// Register adds the flags to cmd, whose Args must call Load.
func (f *Flags) Register(cmd *cobra.Command) {
	f.Output.Register(cmd)
	connection := f.conn.Define(defaultTimeout, cmd.Flags().Changed)
	connection.StringVar(&f.dataDir, "data-dir", "",
		"data `directory` of a member on this machine, instead of --endpoints")
	connection.VisitAll(func(one *pflag.Flag) { one.Annotations = map[string][]string{help.Connection: nil} })
	cmd.Flags().AddFlagSet(connection)
	cmd.Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(connflags.Aliases[name], name))
	})
	cmd.Annotations = map[string]string{help.Notes: OrderHelp}
}

// Load completes f from the parsed command line and the environment, and validates it. It is a cobra.PositionalArgs.
func (f *Flags) Load(cmd *cobra.Command, _ []string) error {
	f.getenv = func(name string) string { return cmdline.Getenv(cmd, name) }
	f.Endpoint, f.Timeout = f.conn.Endpoints, f.conn.Timeout
	// The variables may complete the command line, but must not spoil it.
	if completed := f.conn; completed.ReadVariables(f.getenv) != nil || completed.Check() != nil {
		return f.conn.Check()
	}
	return nil
}
