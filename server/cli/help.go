package cli

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sluice/internal/help"
	"sluice/server/cli/manual"
	"sluice/server/config"
	"sluice/server/config/flagdoc"
)

// introduction begins the help.
const introduction = "Sluice is " + programSummary + "."

const completionHelp = `Usage: sluice completion bash|zsh|fish

Prints a script that completes commands, flags and the names of tunable settings. To load it, put
one of these lines in the shell's start-up file:

  source <(sluice completion bash)    # needs the package bash-completion
  source <(sluice completion zsh)     # after compinit
  sluice completion fish | source`

var ignoreUnknownFlags = cobra.FParseErrWhitelist{UnknownFlagsHandling: pflag.IgnoreUnknownFlag}

// helpCommand replaces cobra's, which has no man page and exits with 0 for an unknown command.
func helpCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "help", Short: "Describe a command.", FParseErrWhitelist: ignoreUnknownFlags}
	man := cmd.Flags().Bool("man", false, "print the man page")
	cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		cmd.Print(introduction, " Without a command, it runs a member.\n\n")
		cmd.Print(commandUsage(cmd.Root()), flagdoc.Usage, "\n")
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		root := cmd.Root()
		switch topic, _, err := root.Find(args); {
		case *man:
			_, err = io.WriteString(cmd.OutOrStdout(), manual.Man(root, config.Own))
			return err
		case len(args) == 0:
			return cmd.Help()
		case err != nil || topic == root:
			return unknownCommand(root, args)
		default:
			topic.InitDefaultHelpFlag()
			return topic.Help()
		}
	}
	return cmd
}

// commandUsage lists the commands in the layout of the member's usage text.
func commandUsage(root *cobra.Command) string {
	text := "Commands (each has its own --help; sluice help --man prints the man page):\n\n"
	for _, c := range help.Commands(root) {
		text += fmt.Sprintf("  sluice %s\n    %s\n", c.Name, c.Summary)
	}
	return text + "\n"
}

// completionCommand replaces cobra's, which exits with 0 for an unknown shell.
func completionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "completion", Short: "Print the completion script for bash, zsh or fish.", Long: completionHelp,
		ValidArgs: []string{"bash", "zsh", "fish"},
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) != 1:
				return errors.New("expected one of bash, zsh, fish")
			case cobra.OnlyValidArgs(cmd, args) != nil:
				return fmt.Errorf("unknown shell %q: choose from bash, zsh, fish", args[0])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			switch args[0] {
			case "bash":
				return cmd.Root().GenBashCompletionV2(cmd.OutOrStdout(), true)
			case "zsh":
				return cmd.Root().GenZshCompletion(cmd.OutOrStdout())
			}
			return cmd.Root().GenFishCompletion(cmd.OutOrStdout(), true)
		},
	}
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version.", FParseErrWhitelist: ignoreUnknownFlags,
		Long: "Usage: sluice version\n\nPrints the same as sluice --version.",
		Run: func(cmd *cobra.Command, _ []string) {
			cmd.Print(config.Parse(config.Input{Args: []string{"sluice", "--version"}}).Stdout)
		},
	}
}
