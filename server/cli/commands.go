package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"sluice/runtime/settings"
	"sluice/server/access/redact"
	"sluice/server/cli/archive"
	"sluice/server/cli/cmdline"
	"sluice/server/cli/doctor"
	"sluice/server/cli/gateway"
	"sluice/server/cli/restore"
	"sluice/server/cli/tune"
	"sluice/server/cli/undo"
	"sluice/server/daemon"
	"sluice/server/features"
	"sluice/server/proxy"
)

const programSummary = "a consistent key-value store that replaces etcd"

// Root returns the tree of commands, in the order of the help. The extra ones are first, because a newcomer starts with
// sluice local. A member does not start through the tree: it parses its flags as etcd does.
func Root(extra ...daemon.Command) *cobra.Command {
	cobra.EnableCommandSorting = false
	root := &cobra.Command{
		Use: "sluice", Short: programSummary, DisableFlagParsing: true, Args: cobra.ArbitraryArgs, RunE: unknownCommand,
	}
	for _, build := range extra {
		root.AddCommand(build())
	}
	root.AddCommand(tune.Command())
	for _, f := range features.All() {
		for _, build := range f.Commands {
			root.AddCommand(build())
		}
	}
	root.AddCommand(
		withinMemoryLimit(undo.History()),
		withinMemoryLimit(undo.Revert()),
		doctor.Command(),
		withinMemoryLimit(restore.Command()),
		withinMemoryLimit(archive.Command()),
		gateway.Command(notifyReady),
		proxy.Command(proxy.Host{Ready: notifyReady, Certificate: daemon.SelfSignedCertificate}),
		completionCommand(),
		versionCommand(),
	)
	root.SetHelpCommand(helpCommand())
	completeMemberFlags(root)
	return root
}

// completeMemberFlags lets the shell complete the flags of a member. root never parses them.
func completeMemberFlags(root *cobra.Command) {
	for s := range settings.All() {
		if !s.FileOnly {
			summary, _, _ := strings.Cut(s.Help, ". ")
			root.Flags().String(s.Name, "", summary)
		}
	}
	root.Flags().String("config-file", "", "Start a member from a YAML or JSON file")
	root.Flags().Bool("version", false, "Print the version")
}

// unknownCommand reports that args[0] is not a command. The message starts with etcd's text, which scripts may match.
func unknownCommand(root *cobra.Command, args []string) error {
	root.SuggestionsMinimumDistance = 2
	suggestion := ""
	if similar := root.SuggestionsFor(args[0]); len(similar) > 0 && args[0] != "" {
		suggestion = " Did you mean sluice " + similar[0] + "?"
	}
	root.PrintErrf("%q is not a valid flag or command.%s\nsluice help lists the commands.\n",
		redact.Args(args)[0], suggestion)
	return cmdline.Exit{Code: 1}
}
