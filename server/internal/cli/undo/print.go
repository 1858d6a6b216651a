package undo

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// shownBytesMax is how much of a value a table shows.
const shownBytesMax = 40

// printer writes the output of both commands in one form. flush reports the first error.
type printer interface {
	compacted(revision int64)
	event(change string, kv *mvccpb.KeyValue)
	historyEnd(revision int64, listed bool)

	difference(revertReport) // before anything is written
	result(revertReport)

	flush() error
}

func newPrinter(w io.Writer, asJSON bool) printer {
	if asJSON {
		return jsonPrinter{bufio.NewWriter(w)}
	}
	return &tablePrinter{out: bufio.NewWriter(w)}
}

type revertReport struct {
	Target  int64 `json:"to_revision"`
	Base    int64 `json:"compared_revision"`
	Applied bool  `json:"apply"`
	changes []*change
}

func (r revertReport) count(o outcome) (n int) {
	for _, c := range r.changes {
		if c.outcome == o {
			n++
		}
	}
	return n
}

type tablePrinter struct {
	out    *bufio.Writer
	headed bool
}

func (p *tablePrinter) flush() error { return p.out.Flush() }

func (p *tablePrinter) line(text string) { _, _ = p.out.WriteString(text + "\n") }

func (p *tablePrinter) compacted(revision int64) {
	p.line(fmt.Sprintf("History before revision %d is compacted.", revision))
}

// event has fixed columns, because rows are printed as they arrive.
func (p *tablePrinter) event(change string, kv *mvccpb.KeyValue) {
	const row = "%-10v  %-6s  %-30s  %s"
	if !p.headed {
		p.headed = true
		p.line(fmt.Sprintf(row, "REVISION", "CHANGE", "KEY", "VALUE"))
	}
	content := kv
	if change == "delete" {
		content = nil
	}
	p.line(fmt.Sprintf(row, kv.GetModRevision(), change, printable(kv.GetKey()), describe(content)))
}

func (p *tablePrinter) historyEnd(revision int64, listed bool) {
	if listed {
		p.line(fmt.Sprintf("No further changes up to revision %d.", revision))
	} else {
		p.line(fmt.Sprintf("No changes up to revision %d.", revision))
	}
}

func (p *tablePrinter) difference(r revertReport) {
	if len(r.changes) == 0 {
		return
	}
	table := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintf(table, "ACTION\tKEY\tAT REVISION %d\tAT REVISION %d (TARGET)\n", r.Base, r.Target)
	for _, c := range r.changes {
		action, note := c.action(), ""
		if c.outcome == leaseExpired {
			action, note = "skip", ", expired"
		}
		_, _ = fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", action, printable(c.key), describe(c.now), describe(c.target)+note)
	}
	_ = table.Flush()
}

func (p *tablePrinter) result(r revertReport) {
	reasons := map[outcome]string{
		conflict: "it changed meanwhile", leaseExpired: "its lease has expired",
		tooLarge: "it is too large for the server's --max-request-bytes",
	}
	for _, c := range r.changes {
		if reason := reasons[c.outcome]; r.Applied && reason != "" {
			p.line(fmt.Sprintf("Left %s: %s.", printable(c.key), reason))
		}
	}
	switch {
	case len(r.changes) == 0:
		p.line(fmt.Sprintf("Nothing to do: the keys are the same at revisions %d and %d.", r.Base, r.Target))
	case !r.Applied:
		p.line(fmt.Sprintf("Would revert %d of %d differing keys. Nothing was changed.", r.count(pending), len(r.changes)))
		p.line(fmt.Sprintf("To write exactly these changes, add --apply --unchanged-since %d", r.Base))
	default:
		p.line(fmt.Sprintf("Reverted %d of %d differing keys to revision %d. To undo this, revert to revision %d.",
			r.count(reverted), len(r.changes), r.Target, r.Base))
	}
}

// printable quotes text as a Go string if it is empty, or has a space, a quote or anything unprintable.
func printable(text []byte) string {
	quoted := strconv.Quote(string(text))
	if len(text) == 0 || len(quoted) != len(text)+2 || strings.Contains(quoted, " ") {
		return quoted
	}
	return string(text)
}

// describe shows the start of a value and its lease, or a dash for a key that does not exist.
func describe(kv *mvccpb.KeyValue) string {
	if kv == nil {
		return "-"
	}
	text := strconv.Quote(string(kv.Value[:min(len(kv.Value), shownBytesMax)]))
	if len(kv.Value) > shownBytesMax {
		text += fmt.Sprintf("... (%d bytes)", len(kv.Value))
	}
	if kv.Lease != 0 {
		text += " lease " + leaseName(kv.Lease)
	}
	return text
}

// leaseName is the ID as etcdctl shows it, or empty for no lease.
func leaseName(id int64) string {
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", id)
}

// jsonPrinter encodes keys and values in base64, as etcdctl does.
type jsonPrinter struct{ out *bufio.Writer }

type jsonContent struct {
	Value []byte `json:"value"`
	Lease string `json:"lease,omitempty"`
}

func contentOf(kv *mvccpb.KeyValue) *jsonContent {
	if kv == nil {
		return nil
	}
	if kv.Value == nil {
		return &jsonContent{[]byte{}, leaseName(kv.Lease)} // not null
	}
	return &jsonContent{kv.Value, leaseName(kv.Lease)}
}

type jsonEvent struct {
	Revision int64  `json:"revision"`
	Change   string `json:"change"`
	Key      []byte `json:"key,omitempty"`
	*jsonContent
}

func (p jsonPrinter) flush() error { return p.out.Flush() }

func (p jsonPrinter) compacted(revision int64) {
	_ = json.NewEncoder(p.out).Encode(jsonEvent{Revision: revision, Change: "compacted"})
}

func (p jsonPrinter) event(change string, kv *mvccpb.KeyValue) {
	event := jsonEvent{Revision: kv.GetModRevision(), Change: change, Key: kv.GetKey()}
	if change != "delete" {
		event.jsonContent = contentOf(kv)
	}
	_ = json.NewEncoder(p.out).Encode(event)
}

func (jsonPrinter) historyEnd(int64, bool)  {}
func (jsonPrinter) difference(revertReport) {}

func (p jsonPrinter) result(r revertReport) {
	type jsonChange struct {
		Key     []byte       `json:"key"`
		Action  string       `json:"action"`
		Outcome outcome      `json:"outcome"`
		Now     *jsonContent `json:"now"`
		Target  *jsonContent `json:"target"`
	}
	changes := make([]jsonChange, len(r.changes))
	for i, c := range r.changes {
		changes[i] = jsonChange{c.key, c.action(), c.outcome, contentOf(c.now), contentOf(c.target)}
	}
	_ = json.NewEncoder(p.out).Encode(struct {
		revertReport
		Changes []jsonChange `json:"changes"`
	}{r, changes})
}
