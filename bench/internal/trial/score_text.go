package trial

import (
	"regexp"
	"slices"
	"strings"

	"sluice/internal/cause"
)

// The advice and the status are read as a person reads them, which also works for older versions.
var (
	memberName  = regexp.MustCompile(`\bm\d\b`)
	conclusions = regexp.MustCompile(`(?ms)^(OK|WARNING|PROBLEM):.*`)
	trouble     = regexp.MustCompile(`\d (was|were) (slow|refused)|\d failed|was paused`)
)

// keywords gives the cause that a sentence names. The first match counts.
var keywords = []struct{ pattern, cause string }{
	{"runs? etcd", silentMember}, {"background job", cause.Job}, {"flood", cause.Flood}, {"[Ww]atcher", cause.Watchers},
	{"disk|fsync", cause.Disk}, {"network", cause.Network}, {"pause", cause.Pause},
	{"CPU|[Ee]xpensive|[Pp]assword", cause.CPU}, {"bottleneck|rejects|memory limit", cause.Setting},
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// withMembers adds the members that a text names first. Doubt between the two real causes is no doubt.
func (p plan) withMembers(a answer, text string) answer {
	names := append(memberName.FindAllString(text, 2), "", "")
	if a.member = names[0]; a.cause == cause.Network {
		a.otherEnd = names[1]
	}
	if p.second != nil && strings.Contains(text, causes[p.fault]) && strings.Contains(text, causes[p.second.fault]) {
		a.unsure = false
	}
	return a
}

func (p plan) scoreAdvice(o *outcome) score {
	advice := o.advice
	a, words := answer{cause: string(advice.Bottleneck), unsure: advice.Unsure}, advice.Summary
	whole := oneLine(advice.Text())
	switch {
	case a.cause == cause.Setting:
		if words = whole; !strings.HasPrefix(p.limit, advice.Setting+"=") {
			a.cause += " " + advice.Setting
		}
	case a.cause == cause.Unknown && p.isEtcd(memberName.FindString(words)):
		a.cause = silentMember
	case a.cause == cause.CPU && p.fault == none && !p.saturating && o.during.longest < slowAbove*2/3:
		return wrong
	}
	s := p.score(byAdvice, p.withMembers(a, words))
	ended := strings.Contains(advice.Summary, " ago")
	switch {
	case s != right || p.fault == none:
		return s
	case p.course != intermittent && ended != (p.course == finished),
		p.fault == logins && !strings.Contains(advice.Summary, "token"):
		return wrong
	case p.fault == expensive:
		for _, part := range []string{p.costly + " ", "127.0.0.1", bulk} {
			if !strings.Contains(whole, part) {
				return wrong
			}
		}
	}
	return right
}

func (p plan) scoreStatus(status string) score {
	ok := strings.HasPrefix(status, "OK:")
	sentence, _, _ := strings.Cut(status, "\n  See ")
	switch _, advice, advises := strings.Cut(status, "\nAdvice: "); {
	case p.fault == none && ok:
		return right
	case p.fault == none, ok && !p.admitsTrouble(status):
		return wrong
	case advises:
		sentence = advice
	case ok:
		return undecided
	}
	sentence = oneLine(sentence)
	a := answer{unsure: strings.HasPrefix(sentence, "Not sure")}
	for _, k := range keywords {
		if a.cause == "" && regexp.MustCompile(k.pattern).MatchString(sentence) {
			a.cause = k.cause
		}
	}
	if setting, _, _ := strings.Cut(p.limit, "="); p.limit != "" && strings.Contains(sentence, setting) {
		return right
	}
	s := p.score(byStatus, p.withMembers(a, sentence))
	if s == right && p.course != intermittent && strings.Contains(sentence, " ago") != (p.course == finished) {
		return wrong
	}
	return s
}

// admitsTrouble reports whether a text mentions such calls. If clients call etcd, it may say that it cannot see them.
func (p plan) admitsTrouble(text string) bool {
	callsEtcd := slices.ContainsFunc(p.endpoints, func(i int) bool { return slices.Contains(p.etcd, i) })
	return trouble.MatchString(oneLine(text)) || callsEtcd && strings.Contains(oneLine(text), "not counted")
}

// findSilence notes the tools that give the all-clear although calls have failed or stalled.
func (p plan) findSilence(o *outcome) {
	if o.during.longest < stallMin && o.during.failures == 0 {
		return
	}
	if b := o.advice.Bottleneck; (b == "idle" || b == "clients") && !p.admitsTrouble(o.advice.Text()) {
		o.silent = append(o.silent, byAdvice)
	}
	if strings.HasPrefix(o.status, "OK:") && !p.admitsTrouble(o.status) {
		o.silent = append(o.silent, byStatus)
	}
}
