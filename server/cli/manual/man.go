package manual

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sluice/internal/help"
	"sluice/server/admin/adminclient"
)

// ConnectionHelp introduces the connection flags.
const ConnectionHelp = "Each of these flags except --data-dir has etcdctl's variable, which applies if the flag " +
	"is not given: --cacert is ETCDCTL_CACERT.\n" + adminclient.OrderHelp

// redundantParagraph matches a heading with the paragraph break that it implies.
var redundantParagraph = regexp.MustCompile(`(?m)^(\.S[HS] .*\n)\.PP\n`)

// Man returns the program's man page.
func (c Command) Man(version string) string {
	var b strings.Builder
	fmt.Fprintf(&b, ".TH %s 1 \"\" \"Sluice %s\" \"User Commands\"\n.nh\n.ad l\n", strings.ToUpper(c.Name), version)
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n.SH COMMANDS\n", c.Name, roff(c.Summary))
	for _, cmd := range c.Commands {
		fmt.Fprintf(&b, ".TP\n.B %s %s\n%s\n", c.Name, roff(cmd.Name), roff(cmd.Summary))
	}
	b.WriteString(".SH CONNECTION FLAGS\n" + roff(ConnectionHelp) + "\n")
	manFlags(&b, c.ConnectionFlags())
	for _, cmd := range c.Commands {
		fmt.Fprintf(&b, ".SH %s\n", roff(strings.ToUpper(c.Name+" "+cmd.Name)))
		cmd.manBody(&b)
		for i, sub := range cmd.Commands {
			fmt.Fprintf(&b, ".SS %s\n", roff(c.Name+" "+cmd.Name+" "+sub.Name))
			sameHelp := func(other Command) bool { return other.Text == sub.Text }
			if sameHelp(cmd) || slices.ContainsFunc(cmd.Commands[:i], sameHelp) {
				b.WriteString(roff(sub.Summary) + "; see above.\n")
			} else {
				sub.manBody(&b)
			}
		}
	}
	b.WriteString(".SH RUNNING A MEMBER\n")
	c.manBody(&b)
	b.WriteString(".SH SEE ALSO\n.BR etcdctl (1),\nand the manual in the release's docs directory.\n")
	return redundantParagraph.ReplaceAllString(b.String(), "$1")
}

func (c Command) manBody(b *strings.Builder) {
	for paragraph := range strings.SplitSeq(c.Text, "\n\n") {
		switch {
		case paragraph == adminclient.OrderHelp:
		case strings.Contains("\n"+paragraph, "\n ") || strings.HasPrefix(paragraph, "Usage:"): // laid out by hand
			b.WriteString(".PP\n.nf\n" + roff(paragraph) + "\n.fi\n")
		default:
			b.WriteString(".PP\n" + roff(paragraph) + "\n")
		}
	}
	manFlags(b, c.Flags)
	if c.Connection != nil {
		b.WriteString(".PP\nIt also takes the connection flags.\n")
	}
}

func manFlags(b *strings.Builder, flags []help.Flag) {
	for _, f := range flags {
		fmt.Fprintf(b, ".TP\n\\fB%s\\fR\n%s\n", roff(f.String()), roff(f.Help))
	}
}

// roff escapes text, so that flags and quotes can be copied from the page and no line is taken for a request.
func roff(text string) string {
	escaped := strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`, "\n.", "\n\\&.")
	return escaped.Replace("\n" + text)[1:]
}
