package undo

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strconv"
	"text/tabwriter"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/internal/text"
	"sluice/runtime/backup/archive/format"
	"sluice/server/cli/undo/kubernetes"
)

// shownBytesMax is how much of a value a table shows.
const shownBytesMax = 40

// printer writes the output of both commands in one form. flush reports the first error.
type printer interface {
	compacted(revision int64)
	event(change string, kv *mvccpb.KeyValue, from *origin) // only the archive knows the origin
	historyEnd(revision int64, listed bool)
	archiveEnd(covered []format.Range, listed bool)

	difference(*revertReport) // before anything is written
	result(*revertReport)

	flush() error
}

func newPrinter(w io.Writer, asJSON bool) printer {
	if asJSON {
		return jsonPrinter{bufio.NewWriter(w)}
	}
	return &tablePrinter{out: bufio.NewWriter(w)}
}

// origin is when a change was made, and by whom.
type origin struct {
	Time  time.Time `json:"time"`
	Exact bool      `json:"time_exact"`
	User  string    `json:"user,omitempty"`
}

type revertReport struct {
	Target  int64     `json:"to_revision"`
	Time    time.Time `json:"to_time,omitzero"` // the archive's time for the target, which later revisions can share
	Base    int64     `json:"compared_revision"`
	Applied bool      `json:"apply"`
	// Unseen is set if the deletions after Base and up to this revision could not be read.
	Unseen int64             `json:"unseen_until_revision,omitempty"`
	Notes  []kubernetes.Note `json:"notes,omitempty"`
	// Created is the creation timestamp of the namespace that returns.
	Created     time.Time `json:"namespace_created,omitzero"`
	Terminating bool      `json:"terminating,omitempty"`

	ofNamespace bool
	onlyCreates bool
	targetFlag  targetFlag
	stages      [][]*change // in the order of writing
}

// sameAgain names the flags with which another run has this one's base and target.
func (r *revertReport) sameAgain() string {
	flags := fmt.Sprintf("--unchanged-since %d", r.Base)
	switch r.targetFlag {
	case toTime:
		flags += fmt.Sprintf(", and replace --to-time with --to-revision %d", r.Target)
	case noTarget:
		flags += fmt.Sprintf(" --to-revision %d", r.Target)
	case toRevision:
	}
	return flags
}

func (r *revertReport) changes() []*change { return slices.Concat(r.stages...) }

func (r *revertReport) count(o outcome) int {
	return len(slices.DeleteFunc(r.changes(), func(c *change) bool { return c.outcome != o }))
}

// lost counts the Kubernetes objects that cannot be brought back.
func (r *revertReport) lost() (n int) {
	for _, note := range r.Notes {
		if note.Verdict == kubernetes.Lost {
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
func (p *tablePrinter) event(change string, kv *mvccpb.KeyValue, from *origin) {
	row := func(revision any, when, user, change, key, value string) {
		text := fmt.Sprintf("%-10v  ", revision)
		if from != nil {
			text += fmt.Sprintf("%-28s  %-10s  ", when, user)
		}
		p.line(text + fmt.Sprintf("%-6s  %-30s  %s", change, key, value))
	}
	if !p.headed {
		p.headed = true
		row("REVISION", "TIME", "USER", "CHANGE", "KEY", "VALUE")
	}
	content, when, user := kv, "", "-"
	if change == "delete" {
		content = nil
	}
	if from != nil {
		when = stamp(from.Time)
		if !from.Exact {
			when = "~" + when
		}
		if from.User != "" {
			user = printable([]byte(from.User))
		}
	}
	row(kv.GetModRevision(), when, user, change, printable(kv.GetKey()), describe(content))
}

// stamp formats a time as the other commands for the archive do, so that it can be given to --to-time.
func stamp(t time.Time) string { return format.Point{Time: t.UTC()}.Stamp() }

func (p *tablePrinter) archiveEnd(covered []format.Range, listed bool) {
	if len(covered) == 0 {
		p.line("The archive has nothing for that period.")
		return
	}
	for _, g := range gaps(covered) {
		p.line(fmt.Sprintf("The archive lacks the changes of revisions %d to %d.", g.first, g.last))
	}
	first, last, what := covered[0].First, covered[len(covered)-1].Last, "changes"
	if listed {
		what = "further changes"
	}
	p.line(fmt.Sprintf("No %s in the archive between revision %d (%s) and revision %d (%s).",
		what, first.Revision, stamp(first.Time), last.Revision, stamp(last.Time)))
}

func (p *tablePrinter) historyEnd(revision int64, listed bool) {
	if listed {
		p.line(fmt.Sprintf("No further changes up to revision %d.", revision))
	} else {
		p.line(fmt.Sprintf("No changes up to revision %d.", revision))
	}
}

func (p *tablePrinter) difference(r *revertReport) {
	if !r.Time.IsZero() && r.targetFlag != toRevision { // later revisions can share that time
		p.line(fmt.Sprintf("Going back to revision %d, archived at %s.", r.Target, stamp(r.Time)))
	} else if r.ofNamespace {
		p.line(fmt.Sprintf("Going back to revision %d.", r.Target))
	}
	if !r.Created.IsZero() {
		p.line(fmt.Sprintf("That namespace was created at %s.", r.Created.Format(time.RFC3339)))
	}
	table := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	if r.ofNamespace {
		objectRows(table, r)
	} else {
		keyRows(table, r)
	}
	_ = table.Flush()
	if !r.ofNamespace {
		noteRows(table, r.Notes)
		_ = table.Flush()
	}
	if r.Unseen > 0 {
		p.line(fmt.Sprintf("Revisions %d to %d are compacted, so a key that was deleted in them is created too.",
			r.Base+1, r.Unseen))
	}
}

// reasons explains the outcomes that leave a key as it is.
var reasons = map[outcome]string{
	conflict: "it changed meanwhile", leaseExpired: "its lease has expired",
	tooLarge:   "it is too large for the server's --max-request-bytes",
	unreadable: "the API server may be unable to read it",
}

func keyRows(table io.Writer, r *revertReport) {
	for i, c := range r.changes() {
		if i == 0 {
			_, _ = fmt.Fprintf(table, "ACTION\tKEY\tAT REVISION %d\tAT REVISION %d (TARGET)\n", r.Base, r.Target)
		}
		action, now, target := c.action(), describe(c.now), describe(c.target)
		switch c.outcome {
		case leaseExpired:
			action, target = "skip", target+", expired"
		case conflict:
			action, now = "skip", "changed since"
		case unreadable:
			action = "skip"
		}
		_, _ = fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", action, printable(c.key), now, target)
	}
}

// objectRows shows no values, because they are binary and may be secret. The rows that need attention are last.
func objectRows(table io.Writer, r *revertReport) {
	for _, c := range r.changes() {
		if c.outcome == pending {
			_, _ = fmt.Fprintf(table, "create\t%s\n", printable(c.key))
		} else {
			_, _ = fmt.Fprintf(table, "skip\t%s: %s\n", printable(c.key), reasons[c.outcome])
		}
	}
	noteRows(table, r.Notes)
}

func noteRows(table io.Writer, notes []kubernetes.Note) {
	for _, verdict := range []kubernetes.Verdict{
		kubernetes.Needless, kubernetes.Taken, kubernetes.Check, kubernetes.Lost, kubernetes.Blocks, kubernetes.Save,
	} {
		for _, note := range notes {
			if note.Verdict == verdict {
				_, _ = fmt.Fprint(table, noteRow(note, "\t"))
			}
		}
	}
}

func noteRow(note kubernetes.Note, separator string) string {
	return fmt.Sprintf("%s%s%s: %s\n", note.Verdict, separator, printable(note.Key), note.Reason)
}

func (p *tablePrinter) result(r *revertReport) {
	changes := r.changes()
	for _, c := range changes {
		if reason := reasons[c.outcome]; r.Applied && reason != "" {
			p.line(fmt.Sprintf("Left %s: %s.", printable(c.key), reason))
		}
	}
	switch {
	case r.Terminating:
		p.line("The namespace is still terminating, so nothing was changed. First act on the rows that say save, " +
			"then on those that say blocks. Run the command again when the namespace is gone.")
	case len(changes) == 0 && r.lost() > 0:
		p.line(fmt.Sprintf("No key of revision %d can be created; %d lost.", r.Target, r.lost()))
	case len(changes) == 0 && r.onlyCreates:
		p.line(fmt.Sprintf("Nothing to do: no key of revision %d is to be created.", r.Target))
	case len(changes) == 0:
		p.line(fmt.Sprintf("Nothing to do: the keys are the same at revisions %d and %d.", r.Base, r.Target))
	case !r.Applied:
		p.line(fmt.Sprintf("Would revert %d of %d differing keys. Nothing was changed.",
			r.count(pending), len(changes)))
		p.line("To write exactly these changes, add --apply " + r.sameAgain())
	case r.ofNamespace:
		p.line(fmt.Sprintf("Created %d of %d objects from revision %d; %d lost.",
			r.count(reverted), len(changes), r.Target, r.lost()))
	default:
		p.line(fmt.Sprintf("Reverted %d of %d differing keys to revision %d. To undo this, revert to revision %d.",
			r.count(reverted), len(changes), r.Target, r.Base))
	}
}

// printable quotes text as a Go string if it is empty, or has a space, a quote or anything unprintable.
func printable(name []byte) string { return text.Key(string(name)) }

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
