package doctor

import (
	"encoding/json"
	"fmt"
	"strings"

	"sluice/internal/text"
)

// verdict sums up a report and predicts the next start.
type verdict string

const (
	sound       verdict = "The directory is sound."
	recoverable verdict = "The directory is damaged, but the member can start."
	fenced      verdict = "The member starts fenced and serves no clients."
	repairing   verdict = "The member must finish its repair."
	refused     verdict = "The member cannot start from this directory."
)

const limits = "Not checked: if etcd or an older release wrote the database last, its data may have no checksums.\n" +
	"Scrubbing finds a change by comparing members. An older copy of the whole directory also looks sound."

const preamble = "Add the member's other flags to the command that starts it, and your credentials to etcdctl.\n" +
	"Replace any words in capitals; `etcdctl member list` shows IDs, names and URLs."

// Report is a diagnosis.
type Report struct {
	identity               string
	verdict                verdict
	damaged, intact, notes []string
	rank                   string   // empty if a new cluster cannot be forced
	warning, footer        string   // before and after the options
	options                []option // alternatives, best first
}

// option is one way to recover.
type option struct {
	text     string
	commands []string
}

// Sound reports whether the directory holds nothing worse than what a crash leaves.
func (r Report) Sound() bool { return r.verdict == sound }

// String formats the report for a terminal. Each command is on a line of its own, indented by four spaces.
func (r Report) String() string {
	paragraphs := []string{r.identity, string(r.verdict),
		list("Damaged:", r.damaged), list("Intact:", r.intact), list("Notes:", r.notes), r.rank, r.warning}
	if len(r.options) > 0 {
		paragraphs = append(paragraphs, "What to run:\n"+preamble)
	}
	for i, o := range r.options {
		if len(r.options) > 1 {
			o.text = fmt.Sprintf("Option %d. %s", i+1, o.text)
		}
		paragraphs = append(paragraphs, o.text+indent("    ", o.commands))
	}
	var out strings.Builder
	for _, p := range append(paragraphs, r.footer) {
		if p != "" {
			out.WriteString(text.PrintableLines(p) + "\n\n")
		}
	}
	return out.String() + limits + "\n"
}

// verdictNames are the verdicts in JSON.
var verdictNames = map[verdict]string{
	sound: "sound", recoverable: "recoverable", fenced: "fenced", repairing: "repairing", refused: "refused",
}

// MarshalJSON returns the parts of the report. Lists are never null.
func (r Report) MarshalJSON() ([]byte, error) {
	type jsonOption struct {
		Text     string   `json:"text"`
		Commands []string `json:"commands"`
	}
	notNil := func(items []string) []string { return append([]string{}, items...) }
	options := []jsonOption{}
	for _, o := range r.options {
		options = append(options, jsonOption{o.text, notNil(o.commands)})
	}
	return json.Marshal(struct {
		Sound    bool         `json:"sound"`
		Verdict  string       `json:"verdict"`
		Summary  verdict      `json:"summary"`
		Identity string       `json:"identity"`
		Damaged  []string     `json:"damaged"`
		Intact   []string     `json:"intact"`
		Notes    []string     `json:"notes"`
		Rank     string       `json:"rank,omitempty"`
		Warning  string       `json:"warning,omitempty"`
		Options  []jsonOption `json:"options"`
		Footer   string       `json:"footer,omitempty"`
	}{
		r.Sound(), verdictNames[r.verdict], r.verdict, r.identity, notNil(r.damaged), notNil(r.intact), notNil(r.notes),
		r.rank, r.warning, options, r.footer,
	})
}

func list(heading string, items []string) string {
	if len(items) == 0 {
		return ""
	}
	return heading + indent("  - ", items)
}

// indent puts each item on a new line. It escapes control characters, which a damaged file can contain.
func indent(prefix string, items []string) (lines string) {
	for _, item := range items {
		lines += "\n" + prefix + text.Printable(item)
	}
	return lines
}
