package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice/internal/text"
)

// WithCommand returns a with the command that makes its change, if it has one. flags select the members.
func (a Advice) WithCommand(flags []string) Advice {
	a.Command, a.Steps, a.Keep, a.Undo = "", nil, "", ""
	switch {
	case a.Change.MoveTo != "":
		a.Command = etcdctlVariables(a.Change.MoveFrom, flags) + " etcdctl move-leader " + text.Quote(a.Change.MoveTo)
		a.Keep = "Add etcdctl's certificates or root's password if it needs them. An election can move the leader again."
	case a.Change.SetRule != "":
		a.Command = TuneCommand(flags, "--set-rule", a.Change.SetRule)
		a.Keep = "To keep the rule across restarts, add --save."
		a.Undo = TuneCommand(flags, "--remove-rule", ruleSubject(a.Change.SetRule))
	case a.Change.RemoveRule != "":
		a.Command = TuneCommand(flags, "--remove-rule", a.Change.RemoveRule)
		a.Keep = "If the rule was saved, add --save."
	case a.Recommended != "":
		a.Command = TuneCommand(flags, a.Setting+"="+a.Recommended)
		a.Keep = fmt.Sprintf("To keep the value across restarts, add --save, or set ETCD_%s=%s.",
			strings.ToUpper(strings.ReplaceAll(a.Setting, "-", "_")), a.Recommended)
		if a.Change.Current != "" {
			a.Undo = TuneCommand(flags, a.Setting+"="+a.Change.Current)
		}
	}
	return a
}

// ruleSubject returns a rule without its options, and its name without quotes.
func ruleSubject(rule string) string {
	kind, name, _ := strings.Cut(rule[:strings.LastIndexByte(rule, ':')], "=")
	name, _ = strconv.Unquote(name) // the advice has quoted it
	return kind + "=" + name
}

// etcdctlVariables passes sluice tune's credentials to etcdctl, which refuses a flag whose variable is set.
func etcdctlVariables(endpoint string, flags []string) string {
	line := "ETCDCTL_ENDPOINTS=" + text.Quote(endpoint)
	for i, flag := range flags {
		if slices.Contains([]string{"--user", "--cacert", "--cert", "--key"}, flag) && i+1 < len(flags) {
			line += " ETCDCTL_" + strings.ToUpper(flag[2:]) + "=" + text.Quote(flags[i+1])
		}
	}
	return line
}

// Location says where a member keeps its data. DataDir is empty if that is unknown.
type Location struct{ Name, DataDir string }

// Step is a command to run on the machine, or in the container, of each of some members.
type Step struct {
	Members []string `json:"members"`
	Command string   `json:"command"`
}

// WithSteps is WithCommand for members that can be changed only from their own machines. Command is the first step's.
func (a Advice) WithSteps(members []Location) Advice {
	if a.Change.MoveTo != "" && a.Command != "" { // it works from any machine
		return a
	}
	a = a.WithCommand(nil)
	if a.Command == "" {
		return a
	}
	for _, m := range members {
		command := a.WithCommand([]string{"--data-dir", cmp.Or(m.DataDir, "DIR")}).Command
		i := slices.IndexFunc(a.Steps, func(s Step) bool { return s.Command == command })
		if i < 0 {
			i, a.Steps = len(a.Steps), append(a.Steps, Step{Command: command})
		}
		a.Steps[i].Members, a.Command = append(a.Steps[i].Members, m.Name), a.Steps[0].Command
	}
	if len(members) > 0 {
		a.Undo = a.WithCommand([]string{"--data-dir", cmp.Or(members[0].DataDir, "DIR")}).Undo
	}
	return a
}

// TuneCommand returns a sluice tune command line, quoted for a POSIX shell.
func TuneCommand(flags []string, changes ...string) string {
	words := slices.Concat([]string{"sluice", "tune"}, flags, changes)
	for i, word := range words {
		words[i] = text.Quote(word)
	}
	return strings.Join(words, " ")
}

// Text formats the advice for a terminal. Only a command or a link, which is never wrapped, can exceed 100 columns.
func (a Advice) Text() string {
	out := text.Wrap("Advice: ", "  ", a.Summary)
	for _, line := range a.Evidence {
		out += text.Wrap("  - ", "    ", line)
	}
	if t := a.SlowestTrace; t != nil {
		out += "  - " + text.Printable(t.Label()+" "+cmp.Or(t.URL, t.ID)) + "\n"
	}
	for _, s := range a.Steps {
		out += text.Wrap("", "", "Run on the machine or in the container of "+strings.Join(s.Members, ", ")+
			", as root or the member's user:") + "  " + s.Command + "\n"
	}
	if a.Command != "" && a.Steps == nil {
		out += "Run:\n  " + a.Command + "\n"
	}
	return out + a.Afterwards()
}

// Afterwards returns the lines that follow the command: how to keep its change, and how to undo it.
func (a Advice) Afterwards() (out string) {
	if a.Keep != "" {
		out += text.Wrap("", "", a.Keep)
	}
	if a.Undo != "" {
		out += "To undo it in the same way: " + a.Undo + "\n"
	}
	return out
}
