package manual

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sluice/internal/help"
)

// CompleteVerb is the hidden command that the completion scripts run to get their candidates.
const CompleteVerb = cobra.ShellCompRequestCmd

// Shells are those that WriteScript supports.
var Shells = []string{"bash", "zsh", "fish"}

// WriteScript writes the completion script for a shell. The script asks the program, so it never needs an update.
func WriteScript(out io.Writer, program, shell string) error {
	root := &cobra.Command{Use: program}
	switch shell {
	case "bash":
		return root.GenBashCompletionV2(out, true)
	case "zsh":
		return root.GenZshCompletion(out)
	case "fish":
		return root.GenFishCompletion(out, true)
	}
	return fmt.Errorf("unknown shell %q: choose from %s", shell, strings.Join(Shells, ", "))
}

// Complete writes the candidates for the last of words, which are those after the program's name.
func (c Command) Complete(out io.Writer, words []string) error {
	root := c.completer()
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetArgs(append([]string{CompleteVerb}, words...))
	root.SetOut(out)
	root.SetErr(io.Discard)
	return root.Execute()
}

func (c Command) completer() *cobra.Command {
	cmd := &cobra.Command{
		Use: c.Name, Short: c.Summary,
		Run: func(*cobra.Command, []string) {}, // cobra offers only runnable commands
		// An unknown flag may be another spelling of a known one.
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlagsHandling: pflag.IgnoreUnknownFlag},
	}
	if c.Words != nil {
		cmd.ValidArgsFunction = cobra.FixedCompletions(c.Words, cobra.ShellCompDirectiveNoFileComp)
	}
	for _, f := range slices.Concat(c.Flags, c.Connection) {
		addFlag(cmd, f)
	}
	if output := cmd.Flags().Lookup("write-out"); output != nil {
		addFlag(cmd, help.Flag{Name: "o", Short: "o", Value: "FORMAT"})
		cmd.Flags().Lookup("o").Hidden = true
	}
	for _, sub := range c.Commands {
		cmd.AddCommand(sub.completer())
	}
	return cmd
}

func addFlag(cmd *cobra.Command, f help.Flag) {
	summary, _, _ := strings.Cut(f.Help, ". ")
	switch {
	case cmd.Flags().Lookup(f.Name) != nil: // the help lists it for each kind of value
	case f.Value == "" || f.Value == "'true'" || f.Value == "'false'":
		cmd.Flags().BoolP(f.Name, f.Short, false, summary)
	default:
		cmd.Flags().StringArrayP(f.Name, f.Short, nil, summary) // some flags may be repeated
		if strings.EqualFold(f.Value, "format") {
			formats := cobra.FixedCompletions([]string{"json", "table"}, cobra.ShellCompDirectiveNoFileComp)
			_ = cmd.RegisterFlagCompletionFunc(f.Name, formats) // it fails only for an unknown flag
		}
	}
}
