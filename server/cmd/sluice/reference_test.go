package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sluice/internal/help"
	"sluice/runtime/backup/archive/replay"
	"sluice/server/cli/archive"
	"sluice/server/cli/manual"
)

const introduction = `# Commands

<!-- Generated from the commands' help by "go generate ./server/cmd/sluice". -->

"sluice help COMMAND" and "man sluice" say more about each command. Without a command, "sluice" runs a member;
[Configuration](configuration.md) lists its flags.

The exit status is 0 on success, 1 on failure and 2 for invalid arguments. "status", "doctor" and "revert" also use it
for their results, as their help says. As in etcd, "gateway" and "grpc-proxy" exit with 1 for invalid arguments.

"tune", "status", "usage", "history", "revert", "doctor" and "archive" print JSON with "-w json" or "-o json".
Scripts should read JSON, because the tables can change.

## Connection flags

"tune", "status", "usage", "history", "revert", "archive base" and "bench" take them.
`

const connectionNotes = `
- An endpoint without a scheme uses TLS if a TLS flag or variable is set. The variables alone do not force TLS on a
  member that "--endpoints" names and that serves only plain HTTP.
- If any flag, variable or endpoint asks for TLS, no password or token is sent without it. For grpc-proxy and
  discovery, http:// in the first endpoint overrides that.
- A data directory leads to the member's admin socket, which needs no credentials. With authentication, a client URL
  needs root's or [another role's](security.md#least-privilege). "history", "revert" and "bench" always use client URLs,
  and need only permission for their keys.
- "bench" loads a running cluster only with "--endpoints". It has no "--data-dir", and waits 30s for a response.
- If "ETCDCTL_ENDPOINTS" lists several members, "tune" shows them all, and changes them only with "--cluster".
`

const archiveIntroduction = `
## Archive flags

"archive list", "archive verify", "restore", "history" and "revert" take them to read an archive.
`

// literal matches the flags, variables and addresses in a help text.
var literal = regexp.MustCompile(`\B--?[a-z][\w-]*(=\w+)?|\$?\b[A-Z]{3,}_[A-Z_*]+|\$TMPDIR|\./[\w.]+\w|[\d.]{7,}:\d+`)

func markdown(text string) string {
	return strings.ReplaceAll(literal.ReplaceAllString(text, "`$0`"), "|", `\|`)
}

// reference returns the manual's command reference. It describes shared flags once.
func reference(root *cobra.Command) string {
	var b strings.Builder
	backquoted := strings.NewReplacer(`"`, "`")
	b.WriteString(backquoted.Replace(introduction) + markdown(manual.ConnectionHelp) + "\n")
	flagTable(&b, manual.ConnectionFlags())
	b.WriteString(backquoted.Replace(connectionNotes + archiveIntroduction))
	var archiveFlags pflag.FlagSet
	archive.AddFlags(&archiveFlags, new(replay.Source))
	archiveEntries, _ := help.Flags(&archiveFlags)
	flagTable(&b, archiveEntries)
	shared := func(f help.Entry) bool {
		return strings.HasPrefix(f.Name, "-w, ") || slices.Contains(archiveEntries, f)
	}
	for _, cmd := range root.Commands() {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n%s", cmd.CommandPath(), cmd.Short, synopsis(cmd))
		if cmd.HasSubCommands() {
			subcommands(&b, cmd)
		} else {
			own, _ := help.Flags(cmd.Flags())
			flagTable(&b, slices.DeleteFunc(own, shared))
		}
	}
	return b.String()
}

// subcommands lists c's subcommands.
func subcommands(b *strings.Builder, c *cobra.Command) {
	entries := help.Commands(c)
	name := entries[0].Name
	if len(entries) > 1 {
		name = "COMMAND"
		b.WriteString("\n|Command|Purpose|\n|---|---|\n")
		for _, sub := range entries {
			fmt.Fprintf(b, "|`%s`|%s|\n", sub.Name, markdown(sub.Summary))
		}
	}
	fmt.Fprintf(b, "\n`sluice %s %s --help` describes the flags.\n", c.Name(), name)
}

// synopsis returns the usage lines as a code block, or nothing if they show only that there are flags.
func synopsis(c *cobra.Command) (block string) {
	first, _, _ := strings.Cut(c.Long, "\n\n")
	usage, ok := strings.CutPrefix(first, "Usage: ")
	if !ok || strings.HasSuffix(usage, c.Name()+" [flags]") {
		return ""
	}
	for line := range strings.SplitSeq(usage, "\n") {
		block += "\n    " + strings.TrimSpace(line)
	}
	return block + "\n"
}

func flagTable(b *strings.Builder, flags []help.Entry) {
	if len(flags) > 0 {
		b.WriteString("\n|Flag|Meaning|\n|---|---|\n")
	}
	for _, f := range flags {
		fmt.Fprintf(b, "|`%s`|%s|\n", f.Name, markdown(f.Summary))
	}
}
