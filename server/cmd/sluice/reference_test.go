package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sluice/internal/connflags"
	"sluice/internal/help"
	"sluice/server/internal/cli/manual"
)

const introduction = `# Commands

<!-- Generated from the commands' help by "go generate ./server/cmd/sluice". -->

"sluice help COMMAND" and "man sluice" say more about each command. Without a command, "sluice" runs a member;
[Configuration](configuration.md) lists its flags.

The exit status is 0 on success, 1 on failure and 2 for invalid arguments. "status", "doctor" and "revert" also use it
for their results, as their help says. As in etcd, "gateway" and "grpc-proxy" exit with 1 for invalid arguments.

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
- "--user NAME" without a password prompts for it, except in "bench".
- "bench" loads a running cluster only with "--endpoints". It has no "--data-dir", and waits 30s for a response.
- If "ETCDCTL_ENDPOINTS" lists several members, "tune" shows them all, and changes them only with "--cluster".
`

// literal matches the flags, variables and addresses in a help text.
var literal = regexp.MustCompile(`\B--?[a-z][\w-]*(=\w+)?|\$?\b[A-Z]{3,}_[A-Z_*]+|\$TMPDIR|\./[\w.]+\w|[\d.]{7,}:\d+`)

func markdown(text string) string {
	return strings.ReplaceAll(literal.ReplaceAllString(text, "`$0`"), "|", `\|`)
}

// reference returns the manual's command reference. Subcommands get only the names of their flags, to keep it short.
func reference(c manual.Command) string {
	var b strings.Builder
	backquoted := strings.NewReplacer(`"`, "`")
	b.WriteString(backquoted.Replace(introduction) + markdown(manual.ConnectionHelp) + "\n")
	flagTable(&b, c.ConnectionFlags())
	b.WriteString(backquoted.Replace(connectionNotes))
	described := map[help.Flag]string{}
	for _, cmd := range c.Commands {
		fmt.Fprintf(&b, "\n## %s %s\n\n%s", c.Name, cmd.Name, cmd.Summary)
		b.WriteString("\n" + synopsis(cmd))
		if cmd.Commands == nil {
			flagTable(&b, referBack(cmd, described))
			continue
		}
		b.WriteString("\n|Command|Purpose|Flags|\n|---|---|---|\n")
		for _, sub := range cmd.Commands {
			fmt.Fprintf(&b, "|`%s`|%s|%s|\n", sub.Name, markdown(sub.Summary), flagNames(sub))
		}
	}
	return b.String()
}

// referBack returns c's flags, in which a description that an earlier command has too is replaced by its name.
// described maps the flags so far to that name.
func referBack(c manual.Command, described map[help.Flag]string) []help.Flag {
	flags := slices.Clone(c.Flags)
	for i, f := range flags {
		f.Value = "" // flag packages differ in its case
		if first, seen := described[f]; !seen {
			described[f] = c.Name
		} else if len(f.Help) > repeatedBytesMax {
			flags[i].Help = "as in " + first
		}
	}
	return flags
}

// repeatedBytesMax is the length up to which a description is repeated.
const repeatedBytesMax = 40

const connectionLink = "[connection flags](#connection-flags)"

// synopsis returns the usage lines as a code block, or nothing if they show only that there are flags.
func synopsis(c manual.Command) (block string) {
	first, _, _ := strings.Cut(c.Text, "\n\n")
	usage, ok := strings.CutPrefix(first, "Usage: ")
	if !ok || strings.HasSuffix(usage, c.Name+" [flags]") {
		return ""
	}
	for line := range strings.SplitSeq(usage, "\n") {
		block += "\n    " + strings.TrimSpace(line)
	}
	return block + "\n"
}

func flagNames(c manual.Command) string {
	var names []string
	// The gRPC proxy has etcd's own flags for its cluster, of which some have the same names.
	isToken := func(f help.Flag) bool { return f.Name == "auth-jwt-token" }
	connects := c.Connection != nil || slices.ContainsFunc(c.Flags, isToken)
	for _, f := range c.Flags {
		if !connects || !connflags.Has(f.Name) {
			names = append(names, "`--"+f.Name+"`")
		}
	}
	if connects {
		names = append(names, connectionLink)
	}
	return strings.Join(names, ", ")
}

func flagTable(b *strings.Builder, flags []help.Flag) {
	if len(flags) > 0 {
		b.WriteString("\n|Flag|Meaning|\n|---|---|\n")
	}
	for _, f := range flags {
		fmt.Fprintf(b, "|`%s`|%s|\n", f, markdown(f.Help))
	}
}
