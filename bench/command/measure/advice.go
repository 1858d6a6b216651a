package measure

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice/bench/report/page"
	"sluice/bench/report/term"
	"sluice/internal/text"
	"sluice/server/cli/tune"
	"sluice/server/report"
)

// connectTuner creates the client for advice and settings.
func (t *target) connectTuner() (err error) {
	auth := t.remote.Auth
	to := tune.Target{TLS: t.remote.TLS, User: auth.Username, Password: auth.Password, Token: auth.Token}
	for _, d := range t.daemons {
		to.Endpoints = append(to.Endpoints, d.Client)
	}
	if t.remote.Withheld(to.Endpoints...) != nil {
		to.User, to.Password, to.Token = "", "", ""
	}
	to.Flags = t.remote.TLSArgs()
	t.tuner, err = tune.NewClient(to)
	return err
}

// beginAdvice reads the meters. The returned function gives the advice for the time since then. Advice is optional:
// if there is none, the reason is kept in t.unadvised.
func (t *target) beginAdvice(ctx context.Context) (end func() *report.Advice) {
	call, cancel := context.WithTimeout(ctx, t.remote.CommandTimeout)
	defer cancel()
	mark, err := t.tuner.Mark(call)
	return func() *report.Advice {
		call, cancel := context.WithTimeout(ctx, t.remote.CommandTimeout)
		defer cancel()
		var a report.Advice
		if err == nil {
			a, err = t.tuner.AdviseSince(call, mark)
		}
		if err != nil {
			t.unadvised = err
			return nil
		}
		if t.started != nil {
			a = a.WithCommand(nil) // the temporary members' endpoints will be gone
			if !tunes(a) {
				a.Command, a.Keep = "", ""
			}
		}
		return &a
	}
}

// tunes reports whether the advice's command is sluice tune, and not etcdctl.
func tunes(a report.Advice) bool { return strings.HasPrefix(a.Command, "sluice ") }

// tuneCommand splits a command line of sluice tune, and names the program so that the shell finds it.
func (o *options) tuneCommand(line string) []string {
	return append([]string{o.Sluice()}, term.Words(line)[1:]...)
}

// adviceOf returns the advice for the first workload, and for others if it names another setting.
func adviceOf(runs []Run) (all []report.Advice) {
	for _, r := range runs {
		if r.Advice == nil || len(all) > 0 && (r.Advice.Setting == "" ||
			slices.ContainsFunc(all, func(a report.Advice) bool { return a.Setting == r.Advice.Setting })) {
			continue
		}
		a := *r.Advice
		if len(runs) > 1 {
			a.Summary = "(" + r.Workload + " workload) " + a.Summary
		}
		all = append(all, a)
	}
	return all
}

func (t *target) printAdvice(w *term.Writer, runs []Run) {
	all := adviceOf(runs)
	for _, a := range all {
		command, after := a.Command, a.Afterwards()
		runsHere := tunes(a) && a.Steps == nil // then it needs this program's path
		if runsHere {
			a.Command, a.Keep, a.Undo = "", "", ""
		}
		w.Linef("\n%s", strings.TrimSuffix(a.Text(), "\n"))
		if runsHere {
			w.Linef("Run:")
			w.Command(t.tuneCommand(command)...)
			w.Linef("%s", strings.TrimSuffix(after, "\n"))
		}
	}
	if len(all) == 0 && len(runs[0].Members) > 0 {
		w.Linef("\nThere is no tuning advice: %v", t.unadvised)
	}
}

func (t *target) drawAdvice(p *page.Page, runs []Run) {
	all := adviceOf(runs)
	for _, a := range all {
		level, commands := page.Plain, []string{a.Command}
		if a.Setting != "" {
			level = page.Warn
		}
		if a.Steps != nil {
			commands = nil
		}
		for _, s := range a.Steps {
			commands = append(commands, s.Command+"   # on "+text.Printable(strings.Join(s.Members, ", ")))
		}
		p.Verdict(level, "Advice: "+a.Summary, append(slices.Clone(a.Evidence), a.Keep), commands...)
		if trace := a.SlowestTrace; trace != nil {
			p.Link(trace.Label(), trace.ID, trace.URL)
		}
	}
	if len(all) == 0 && len(runs[0].Members) > 0 {
		p.Verdict(page.Warn, "There is no tuning advice", []string{fmt.Sprint(t.unadvised)})
	}
}
