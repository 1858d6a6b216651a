package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"sluice/bench/process"
	"sluice/bench/workload"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := run(ctx, os.Args[1:])
	process.CleanUp()
	switch {
	case errors.Is(err, flag.ErrHelp):
	case err != nil:
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

const usage = `Usage: bench [command] [flags]

Commands:
  stages        load Sluice and show the time spent in each stage (the default)
  sweep         vary one or two of Sluice's settings and compare the results
  compare       run workloads against both Sluice and etcd
  interference  measure short requests while long operations run
  check         run etcdctl check perf and check datascale
  local         start a cluster on this machine

Run 'bench COMMAND -h' for a command's flags.

`

// run is the command: the first argument names what to do, unless it is a flag of stages.
func run(ctx context.Context, args []string) error {
	if len(args) > 0 && slices.Contains([]string{"h", "help"}, strings.TrimLeft(args[0], "-")) {
		fmt.Fprint(os.Stderr, usage)
		args = []string{"-h"}
	}
	if len(args) == 0 || strings.HasPrefix(args[0], "-") {
		args = append([]string{"stages"}, args...)
	}
	switch args[0] {
	case "stages":
		o, err := parseStages(args[1:])
		if err != nil {
			return err
		}
		return runStages(ctx, o)
	case "sweep":
		o, err := parseSweep(args[1:])
		if err != nil {
			return err
		}
		return runSweep(ctx, o)
	case "compare":
		o, err := parseCompare(args[1:])
		if err != nil {
			return err
		}
		return runCompare(ctx, o)
	case "interference":
		o, err := parseCompare(append(args[1:], "-only", workload.LongWork))
		if err != nil {
			return err
		}
		return runCompare(ctx, o)
	case "check":
		o, err := parseCheck(args[1:])
		if err != nil {
			return err
		}
		return runCheck(ctx, o)
	case "local":
		o, err := parseLocal(args[1:])
		if err != nil {
			return err
		}
		return runLocal(ctx, o, os.Stdout)
	default:
		return fmt.Errorf("unknown command %q: stages, sweep, compare, interference, check and local are known", args[0])
	}
}

// daemonFlags adds the flags that the commands have in common, for Sluice's own settings. The returned function gives
// the daemon's flags once f has been parsed.
func daemonFlags(f *flag.FlagSet) func() []string {
	extra := f.String("sluice-flags", "", "further flags of the daemon, separated by spaces")
	var boxes []string
	for _, name := range process.Mailboxes() {
		f.Func("mailbox-"+name, "size of the "+name+" mailbox", func(n string) error {
			boxes = append(boxes, "--mailbox-"+name+"="+n)
			return nil
		})
	}
	return func() []string { return append(boxes, strings.Fields(*extra)...) }
}
