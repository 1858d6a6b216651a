package status

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/internal/text"
	"sluice/server/features/diagnosis/incidents"
	"sluice/server/features/diagnosis/rules"
	"sluice/server/features/diagnosis/top"
	"sluice/server/report"
	"sluice/tracing/tracer"
)

// eventsShown bounds the events in a terminal.
const eventsShown = 30

func minuteOf(at time.Time) string { return at.Local().Format(minuteLayout) }

func spanText(s incidents.Span) string {
	return fmt.Sprintf("%s, for %s", minuteOf(s.From), text.Duration(s.To.Sub(s.From)))
}

// timelineText prints the incidents last, so that they stay on the screen.
func timelineText(t *incidents.Timeline) string {
	sections := []string{fmt.Sprintf("From %s to %s\n", minuteOf(t.From), t.To.Local().Format(minuteLayout+" MST"))}
	if len(t.Events) > 0 {
		sections = append(sections, eventsText(t))
	}
	notes := ""
	if t.First.IsZero() {
		notes += "No minute of that time is in the history.\n"
	} else if t.First.After(t.From) {
		notes += "The first recorded minute is " + minuteOf(t.First) + ".\n"
	}
	for _, gap := range t.Gaps {
		notes += "GAP: " + spanText(gap) + ": no member has a record.\n"
	}
	if len(t.Missing) > 0 {
		notes += paragraph("", "  ", "No history from "+text.List(t.Missing)+" (unreachable, etcd or an older Sluice).")
	}
	if notes != "" {
		sections = append(sections, notes)
	}
	for _, in := range t.Incidents {
		sections = append(sections, incidentText(in))
	}
	if len(t.Incidents) == 0 && !t.First.IsZero() {
		sections = append(sections, "OK: No incident in the recorded minutes.\n")
	}
	return strings.Join(sections, "\n")
}

func eventsText(t *incidents.Timeline) (out string) {
	events := event.Limit(slices.Clone(t.Events), eventsShown)
	for _, e := range events {
		out += paragraph(e.At.Local().Format(time.DateTime)+"  ", strings.Repeat(" ", len(time.DateTime)+2), e.Text)
		if e.Command != "" {
			out += "  To preview the undo: " + text.Printable(e.Command) + "\n"
		}
	}
	if n := len(t.Events) + t.EventsOmitted - len(events); n > 0 {
		out += fmt.Sprintf("Events not shown: %d. Use -o json, or a shorter --since.\n", n)
	}
	return out
}

func label(level condition.Level) string {
	return cmp.Or(map[condition.Level]string{condition.Info: "NOTICE: ", condition.Warn: "WARNING: "}[level], "PROBLEM: ")
}

func incidentText(in incidents.Incident) string {
	return paragraph(label(in.Level), "  ", spanText(in.Span)+": "+in.Text) +
		paragraph("  ", "  ", callsText(in.Slow, in.Failed, in.Reject, in.P99)+" "+whoText(in.Trouble)) +
		"  See sluice status --at " + text.Quote(minuteOf(in.Worst)) + "\n"
}

func callsText(slow, failed, rejected, p99 float64) string {
	out := fmt.Sprintf("Calls: %.0f slow, %.0f failed or refused, %.0f rejected", slow, failed, rejected)
	if p99 > 0 {
		out += "; p99 " + estimate(p99)
	}
	return out + "."
}

func whoText(t report.Trouble) string {
	switch {
	case t.Client == "":
		return ""
	case t.Blamed && t.Prefix != "":
		return "Caused by " + t.Client + ", on the prefix " + t.Prefix + "."
	case t.Blamed:
		return "Caused by " + t.Client + "."
	case t.Role != "":
		who := map[report.Role]string{report.Writer: "Most bytes written by ", report.Affected: "Affected client: "}[t.Role]
		if t.Prefix != "" {
			return who + t.Client + ", on the prefix " + t.Prefix + "."
		}
		return who + t.Client + "."
	case t.Prefix != "":
		return "Heaviest client: " + t.Client + ". Heaviest prefix: " + t.Prefix
	}
	return "Heaviest client: " + t.Client + "."
}

func minuteText(m *incidents.Minute) string {
	heading := paragraph("", "", fmt.Sprintf("The minute of %s, as %s saw it",
		m.At.Local().Format(minuteLayout+" MST"), m.SeenBy))
	sections := []string{heading, pastMembersTable(m), pastStagesTable(m), top.Rates(m.Top), slowestText(m.Slowest),
		eventsText(&incidents.Timeline{Events: m.Events})}
	for _, f := range m.Findings {
		sections = append(sections, findingText(f))
	}
	verdict, counts := "OK: ", callsText(m.Slow, m.Failed, m.Reject, m.P99)
	if t := m.Trouble; t != nil {
		verdict, counts = label(t.Level), t.Text+" "+counts+" "+whoText(*t)
	}
	sections = append(sections, paragraph(verdict, "  ", counts)+
		"As of "+m.JudgedAt.Local().Format(time.TimeOnly)+":\n"+m.Advice.Text())
	return strings.Join(slices.DeleteFunc(sections, func(s string) bool { return s == "" }), "\n")
}

func micros(us float64) string { return top.Duration(us / 1e6) }

func pastMembersTable(m *incidents.Minute) string {
	rows := [][]string{{"MEMBER", "ROLE", "MEASURED FOR", "READS/s", "WRITES/s", "P99", "SYNC MEAN"}}
	for _, member := range m.Members {
		role := map[bool]string{true: "leader"}[member.Leader]
		rows = append(rows, []string{
			member.Name, role, fmt.Sprintf("%.0f s", member.Covered), top.Number(member.Reads), top.Number(member.Writes),
			estimate(member.P99), micros(member.Sync),
		})
	}
	return text.Table(rows)
}

// pastStagesTable lists the stages that were busy or had a queue. It is empty without any.
func pastStagesTable(m *incidents.Minute) string {
	const shareMin = 0.01
	rows := [][]string{{"MEMBER", "STAGE", "BUSY", "BATCH", "WAIT", "QUEUE"}}
	for _, member := range m.Members {
		for _, s := range member.Stages {
			if s.Busy >= shareMin || s.Queue >= 10*shareMin {
				rows = append(rows, []string{
					member.Name, s.Name, rules.Percent(s.Busy), micros(s.Service), micros(s.Wait), top.Number(s.Queue),
				})
			}
		}
	}
	if len(rows) == 1 {
		return ""
	}
	return text.Table(rows)
}

func slowestText(records []tracer.Record) (out string) {
	for _, r := range records {
		var parts []string
		for _, p := range r.Parts {
			if p.Took >= r.Took/20 {
				parts = append(parts, p.Name+" "+text.Duration(p.Took))
			}
		}
		from := strings.TrimPrefix(r.User+" at "+r.Client, " at ")
		out += paragraph("Slow: ", "  ", fmt.Sprintf("%s %s from %s to %s took %s: %s.", r.At.Local().Format(time.TimeOnly),
			path.Base(r.Method), from, r.Member, text.Duration(r.Took), strings.Join(parts, ", ")))
		if r.URL != "" {
			out += "  " + text.Printable(r.URL) + "\n"
		}
	}
	return out
}
