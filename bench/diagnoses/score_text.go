package diagnoses

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"sluice/internal/cause"
	"sluice/internal/condition"
	"sluice/server/report"
	"sluice/tests/testkit/trials"
)

// The advice and the status are read as a person reads them, which also works for older versions.
var (
	memberName  = regexp.MustCompile(`\bm\d\b`)
	closeCauses = regexp.MustCompile(`(\w+)(?: \(\d+%\))? and (\w+)(?: \(\d+%\))? cost about as much`)
	conclusions = regexp.MustCompile(`(?ms)^(OK|WARNING|PROBLEM):.*`)
	trouble     = regexp.MustCompile(`\d (was|were) (slow|refused)|\d failed|was paused`)
)

// keywords gives the cause that a sentence names. The first match counts.
var keywords = []struct{ pattern, cause string }{
	{"attempts were rejected", "clients"}, {"leader changed|had no leader|for a leader|lost contact", cause.Leader},
	{"runs? etcd", silentMember}, {"background job", cause.Job}, {"flood", cause.Flood}, {"[Ww]atcher", cause.Watchers},
	{"disk|fsync", cause.Disk}, {"network", cause.Network}, {"pause|during a restart", cause.Pause},
	{"CPU|[Ee]xpensive|[Pp]assword|expired lease", cause.CPU}, {"bottleneck|rejects|memory limit", cause.Setting},
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// findingWords gives the words of the findings that an incident can have as its right diagnosis.
var findingWords = map[condition.Kind]*regexp.Regexp{
	condition.Unreachable: regexp.MustCompile("is not connected|not respond"),
	condition.NoLeader:    regexp.MustCompile("There is no leader"),
	condition.Alarm:       regexp.MustCompile("NOSPACE"),
	condition.Connections: regexp.MustCompile("accepts no more client connections"),
	condition.Slow:        regexp.MustCompile("persist on"),
	condition.Restarts:    regexp.MustCompile("has restarted after a crash"),
}

// namesFinding reports whether the text of a finding is a right diagnosis.
func namesFinding(causes []trials.Cause, text string) bool {
	return slices.ContainsFunc(causes, func(c trials.Cause) bool {
		words := findingWords[condition.Kind(c.Name)]
		return words != nil && words.MatchString(text) &&
			(c.Anywhere || slices.Contains(c.Members, memberName.FindString(text)))
	})
}

func isAmong(causes []trials.Cause, name string) bool {
	return slices.ContainsFunc(causes, func(c trials.Cause) bool { return c.Name == name })
}

// withMembers adds the members that a text names first. Doubt between two real causes is no doubt.
func withMembers(causes []trials.Cause, a diagnosis, text string) diagnosis {
	names := append(memberName.FindAllString(text, 2), "", "")
	a.member = names[0]
	if a.cause == cause.Network {
		a.otherEnd = names[1]
	}
	if tie := closeCauses.FindStringSubmatch(text); tie != nil && isAmong(causes, tie[1]) && isAmong(causes, tie[2]) {
		a.unsure = false
	}
	return a
}

// scoreSentence also requires the age of a cause that has ended, and none for one that lasts.
func scoreSentence(c trials.Cause, a diagnosis, sentence string) score {
	s, ended := scoreCause(c, a), strings.Contains(sentence, " ago")
	if s == right && (c.Lasts && ended || c.Ended && !ended) {
		return wrong
	}
	return s
}

func mentionsAll(c trials.Cause, text string) bool {
	return !slices.ContainsFunc(c.Mentions, func(part string) bool { return !strings.Contains(text, part) })
}

// scoreAdvice accepts the right finding, unless a wrong cause follows it.
func scoreAdvice(causes []trials.Cause, advice report.Advice) score {
	finding, _, _ := strings.Cut(advice.Summary, ". ")
	s := scoreLoadAdvice(causes, advice)
	if advice.Finding != "" && namesFinding(causes, finding) && (advice.Headline == "" || s != wrong) {
		return right
	}
	return s
}

func scoreLoadAdvice(causes []trials.Cause, advice report.Advice) score {
	a, whole := diagnosis{cause: string(advice.Bottleneck), unsure: advice.Unsure}, oneLine(advice.Text())
	sentence := cmp.Or(advice.Headline, advice.Summary)
	if advice.Finding != "" && advice.Headline == "" { // a finding is a fact, but this one is not the cause
		a.unsure = a.cause == cause.Unknown
	}
	a = withMembers(causes, a, sentence)
	if a.cause == cause.Setting {
		a.member = append(advice.Members, "")[0]
	}
	return best(causes, func(c trials.Cause) score {
		s := scoreSentence(c, a, sentence)
		if s == right && (!mentionsAll(c, whole) || a.cause == cause.Setting && advice.Setting != c.Setting) {
			return wrong
		}
		return s
	})
}

func (p plan) scoreStatus(causes []trials.Cause, status string) score {
	ok := strings.HasPrefix(status, "OK:")
	sentence, _, _ := strings.Cut(status, "\n  See ")
	switch _, advice, advises := strings.Cut(status, "\nAdvice: "); {
	case !ok && namesFinding(causes, oneLine(sentence)) && (!advises || scoreHeadline(causes, advice) != wrong):
		return right
	case ok && p.incident != nil && p.incident.failing:
		return wrong
	case isHealthy(causes) && causes[0].Mentions != nil && advises && scoreHeadline(causes, advice) == wrong:
		return wrong // it draws attention from the client's link
	case isHealthy(causes) && ok && mentionsAll(causes[0], oneLine(status)):
		return right
	case isHealthy(causes):
		return wrong
	case ok && !p.admitsTrouble(status):
		return best(causes, func(c trials.Cause) score { return scoreCause(c, diagnosis{cause: "clients"}) })
	case advises:
		sentence = advice
	case ok:
		return undecided
	}
	return scoreHeadline(causes, sentence)
}

func scoreHeadline(causes []trials.Cause, sentence string) score {
	sentence = oneLine(sentence)
	a := diagnosis{unsure: strings.HasPrefix(sentence, "Not sure")}
	for _, k := range keywords {
		if a.cause == "" && regexp.MustCompile(k.pattern).MatchString(sentence) {
			a.cause = k.cause
		}
	}
	return best(causes, func(c trials.Cause) score {
		if c.Setting != "" && strings.Contains(sentence, c.Setting) {
			return right
		}
		s := scoreSentence(c, withMembers(causes, a, sentence), sentence)
		if s == right && c.Name == cause.Leader && !mentionsAll(c, sentence) {
			return wrong
		}
		return s
	})
}

// admitsTrouble reports whether a text mentions such calls. If clients call etcd, or every member has restarted since,
// it may say that it cannot see them.
func (p plan) admitsTrouble(text string) bool {
	unseen := slices.ContainsFunc(p.endpoints, func(i int) bool { return slices.Contains(p.etcd, i) }) ||
		p.fault == rollingRestart
	return trouble.MatchString(oneLine(text)) || unseen && strings.Contains(oneLine(text), "not counted")
}

// findSilence notes the tools that give the all-clear although calls have failed or stalled within a member.
func (p plan) findSilence(o *outcome) {
	if o.during.longest < stallMin && o.during.failures == 0 || p.incident != nil && p.incident.untimed {
		return
	}
	if b := o.advice.Bottleneck; (b == "idle" || b == "clients") && !p.admitsTrouble(o.advice.Text()) {
		o.silent = append(o.silent, byAdvice)
	}
	if strings.HasPrefix(o.status, "OK:") && !p.admitsTrouble(o.status) {
		o.silent = append(o.silent, byStatus)
	}
}
