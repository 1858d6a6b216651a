package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"sluice/runtime/backup/archive/replay"
	"sluice/server/admin/adminclient"
)

func list(ctx context.Context, o options, out io.Writer) error {
	histories, err := o.source.List(ctx)
	if err != nil {
		return err
	}
	if o.output == adminclient.JSON {
		return adminclient.PrintJSON(out, listing(histories))
	}
	var blocks []string
	for _, h := range histories {
		blocks = append(blocks, describe(h))
	}
	_, err = io.WriteString(out, strings.Join(blocks, "\n"))
	return err
}

func describe(h replay.History) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0) // writing to memory cannot fail
	_, _ = fmt.Fprintf(table, "History %s of cluster %x\n", h.Name, h.ClusterID)
	_, _ = fmt.Fprintln(table, "FIRST REVISION\tLAST REVISION\tFROM\tTO\tBASES\tAPPLY VERSION")
	for _, r := range h.Ranges {
		_, _ = fmt.Fprintf(table, "%d\t%d\t%s\t%s\t%d\t%d\n", r.First.Revision, r.Last.Revision,
			r.First.Stamp(), r.Last.Stamp(), r.Bases, r.First.ApplyVersion)
	}
	for _, use := range h.Keys {
		switch from := use.From.Revision; use.Fingerprint {
		case "": // an older release has written it
		case "none":
			_, _ = fmt.Fprintf(table, "From revision %d: not encrypted\n", from)
		default:
			_, _ = fmt.Fprintf(table, "From revision %d: encrypted for the keys that end in %s\n",
				from, strings.ReplaceAll(use.Fingerprint, ".", ", "))
		}
	}
	for _, hole := range h.Holes {
		_, _ = fmt.Fprintf(table, "Warning: %v\n", hole)
	}
	_ = table.Flush()
	return text.String()
}

func verify(ctx context.Context, o options, out io.Writer) error {
	if path := backupIn(o.source.URL); path != "" {
		return verifyBackup(ctx, o, path, out)
	}
	if o.output != adminclient.JSON {
		return verifyChains(ctx, o, out, func(replay.Verdict) {})
	}
	report := verification{Chains: []jsonChain{}}
	err := verifyChains(ctx, o, io.Discard, report.add)
	report.OK = err == nil
	if err != nil {
		report.Error = err.Error()
	}
	return cmp.Or(err, adminclient.PrintJSON(out, report))
}

// verifyChains describes each chain on out, and passes it to visit.
func verifyChains(ctx context.Context, o options, out io.Writer, visit func(replay.Verdict)) error {
	if o.maxAge > 0 { // only the timeline that a restore would use counts; another cluster's may be the fresh one
		chosen, err := replay.Chosen(ctx, o.source)
		if err != nil {
			return err
		}
		o.source.History = chosen
	}
	var previous replay.Verdict
	var newest time.Time
	problems := 0
	err := replay.VerifyIdle(ctx, o.source, o.since, func(v replay.Verdict, idleUntil time.Time) {
		visit(v)
		text := ""
		if v.History != previous.History {
			text = "History " + v.History + "\n"
		} else if v.Err == nil && v.Last.Revision+1 < previous.First.Revision {
			text = fmt.Sprintf("gap     revisions %d to %d were not archived\n", v.Last.Revision+1, previous.First.Revision-1)
		}
		previous = v
		if v.Last.Index != 0 {
			text += fmt.Sprintf("ok      revisions %d to %d, %s to %s\n",
				v.First.Revision, v.Last.Revision, v.First.Stamp(), v.Last.Stamp())
		}
		for _, at := range []time.Time{v.Last.Time, idleUntil} {
			if at.After(newest) && time.Until(at) < o.maxAge { // or else a clock was wrong
				newest = at
			}
		}
		if v.Err != nil {
			problems++
			text += fmt.Sprintf("FAILED  %v\n", v.Err)
		}
		_, _ = io.WriteString(out, text) // the exit status has the result
	})
	switch {
	case err != nil:
		return err
	case problems > 0:
		return errors.New("the archive is incomplete or damaged")
	case o.maxAge > 0 && time.Since(newest) > o.maxAge:
		return fmt.Errorf("the archive has no restorable point from the last %v", o.maxAge)
	}
	return nil
}
