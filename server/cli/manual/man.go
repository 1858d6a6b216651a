// Package manual generates the man page from the program's tree of commands.
package manual

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"sluice/internal/help"
	"sluice/server/admin/adminclient"
	"sluice/server/config/flagdoc"
)

// ConnectionHelp introduces the connection flags.
const ConnectionHelp = "Each of these flags except --data-dir has etcdctl's variable, which applies if the flag " +
	"is not given: --cacert is ETCDCTL_CACERT.\n" + adminclient.OrderHelp

// redundantParagraph matches a heading with the paragraph break that it implies.
var redundantParagraph = regexp.MustCompile(`(?m)^(\.S[HS] .*\n)\.PP\n`)

// ConnectionFlags lists the connection flags, which the manual describes once for all commands.
func ConnectionFlags() []help.Entry {
	var cmd cobra.Command
	new(adminclient.Flags).Register(&cmd)
	_, connection := help.Flags(cmd.Flags())
	return connection
}

// Man returns the program's man page.
func Man(root *cobra.Command, version string) string {
	var b strings.Builder
	name := root.Name()
	fmt.Fprintf(&b, ".TH %s 1 \"\" \"Sluice %s\" \"User Commands\"\n.nh\n.ad l\n", strings.ToUpper(name), version)
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n.SH COMMANDS\n", name, roff(root.Short))
	for _, e := range help.Commands(root) {
		fmt.Fprintf(&b, ".TP\n.B %s %s\n%s\n", name, roff(e.Name), roff(e.Summary))
	}
	b.WriteString(".SH CONNECTION FLAGS\n" + roff(ConnectionHelp) + "\n")
	writeFlags(&b, ConnectionFlags())
	for _, cmd := range root.Commands() {
		if !cmd.IsAvailableCommand() {
			continue
		}
		fmt.Fprintf(&b, ".SH %s\n", roff(strings.ToUpper(name+" "+cmd.Name())))
		writeCommand(&b, cmd)
		for _, sub := range cmd.Commands() {
			fmt.Fprintf(&b, ".SS %s\n", roff(name+" "+cmd.Name()+" "+sub.Name()))
			if sub.Long == cmd.Long {
				b.WriteString(roff(sub.Short) + "; see above.\n")
			} else {
				writeCommand(&b, sub)
			}
		}
	}
	b.WriteString(".SH RUNNING A MEMBER\n")
	writeText(&b, flagdoc.Usage+"\n"+flagdoc.Footer)
	writeFlags(&b, flagdoc.Entries())
	b.WriteString(".SH SEE ALSO\n.BR etcdctl (1),\nand the manual in the release's docs directory.\n")
	return redundantParagraph.ReplaceAllString(b.String(), "$1")
}

func writeCommand(b *strings.Builder, cmd *cobra.Command) {
	own, connection := help.Flags(cmd.Flags())
	writeText(b, cmp.Or(cmd.Long, cmd.Short))
	writeFlags(b, own)
	if connection != nil {
		writeText(b, "It also takes the connection flags.")
	} else if notes := cmd.Annotations[help.Notes]; notes != "" {
		writeText(b, notes)
	}
}

func writeText(b *strings.Builder, text string) {
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		if strings.Contains("\n"+paragraph, "\n ") || strings.HasPrefix(paragraph, "Usage:") { // laid out by hand
			b.WriteString(".PP\n.nf\n" + roff(paragraph) + "\n.fi\n")
		} else {
			b.WriteString(".PP\n" + roff(paragraph) + "\n")
		}
	}
}

func writeFlags(b *strings.Builder, flags []help.Entry) {
	for _, f := range flags {
		fmt.Fprintf(b, ".TP\n\\fB%s\\fR\n%s\n", roff(f.Name), roff(f.Summary))
	}
}

// roff escapes text, so that flags and quotes can be copied from the page and no line is taken for a request.
func roff(text string) string {
	escaped := strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`, "\n.", "\n\\&.")
	return escaped.Replace("\n" + text)[1:]
}
