// Package command provides the subcommands local and bench of the sluice program.
//
// They start members from the running executable, so only that program can call them. While they run they handle
// SIGINT, SIGTERM and SIGHUP, and they remove the ETCD_ and ETCDCTL_ variables from the environment.
package command

import (
	"os"
	"slices"

	"github.com/spf13/cobra"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/command/local"
	"sluice/bench/command/measure"
	"sluice/bench/command/record"
	"sluice/server/cli/cmdline"
)

// Local returns sluice local.
func Local() *cobra.Command {
	h := self()
	return mount("local", "Run a cluster of three members on this machine.", local.Flags(h), h.Local, local.Run)
}

// Bench returns sluice bench.
func Bench() *cobra.Command {
	const summary = "Measure temporary members or a running cluster, or sweep the values of a setting."
	h := self()
	sets := map[string]*flags.Set{
		"stages": measure.StagesFlags(h), "sweep": measure.SweepFlags(h), "record": record.Flags(h),
		"local": local.Flags(h),
	}
	bench := mount("bench", summary, sets["stages"], h.Bench, Dispatch)
	for _, sub := range sets["stages"].Commands {
		bench.AddCommand(mount(sub.Name, sub.Summary, sets[sub.Name], h.Bench, Dispatch, sub.Name))
	}
	return bench
}

// mount returns a cobra command that calls run with words and its own arguments. typed prefixes error messages.
//
// The benchmarks share their parser with the bench program, which accepts long flags with one dash. cobra therefore
// uses set only for the help, the completion and the manual.
func mount(name, summary string, set *flags.Set, typed string, run Command, words ...string) *cobra.Command {
	cmd := set.Describe()
	cmd.Use, cmd.Short, cmd.DisableFlagParsing = name, summary, true
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		h := self()
		h.Stdout = cmd.OutOrStdout()
		return cmdline.Exit{Code: Run(typed, h, run, slices.Concat(words, args))}
	}
	return cmd
}

// self describes this program. Stderr is the file itself, so that progress lines can detect a terminal.
func self() host.Host {
	return host.Host{Bench: host.SluiceBench, Local: "sluice local", Stderr: os.Stderr, Program: os.Executable}
}
