package rules

import (
	"strings"
	"testing"

	"sluice/internal/cause"
	"sluice/internal/condition"
	"sluice/server/report"
)

func finding(level condition.Level, kind condition.Kind, text string) condition.Condition {
	return condition.Condition{Level: level, Kind: kind, Text: text}
}

func TestAPresentProblemComesBeforeTheLoadsAnswer(t *testing.T) {
	alarm := finding(condition.Bad, condition.Alarm, "NOSPACE for \x1b[2J")
	quota := finding(condition.Warn, condition.Quota, "Nearly full.")
	hang := finding(condition.Bad, condition.Slow, "A sync hangs.")
	down := finding(condition.Bad, condition.Unreachable, "m3 is down: refused")
	leaderless := finding(condition.Bad, condition.NoLeader, "No leader.")
	warning := finding(condition.Warn, condition.Slow, "A sync was slow.")
	load := func(d diagnosis) report.Advice {
		d.fact, d.cure = stating("the load"), "Cure."
		return d.write()
	}
	disk, idle := load(diagnosis{kind: cause.Disk}), load(diagnosis{kind: cause.Idle})
	limit := load(diagnosis{kind: cause.Setting, setting: "a", recommended: "1"})
	type list = []condition.Condition
	for name, c := range map[string]struct {
		before report.Advice
		found  list
		kind   string
		begins string
	}{
		"alarm":                   {idle, list{alarm}, cause.Alarm, `NOSPACE for \x1b[2J - sluice status`},
		"alarm beside a limit":    {limit, list{alarm}, cause.Alarm, `NOSPACE for \x1b[2J - The load. - sluice status`},
		"alarm and a lost member": {limit, list{down, alarm}, cause.Alarm, "m3 is down: refused - The load. - NOSPACE"},
		"no leader":               {load(diagnosis{kind: cause.Leader}), list{leaderless, alarm}, cause.Leader, "No leader. - NOSPACE"},
		"little space":            {idle, list{quota}, cause.Capacity, "Nearly full. - sluice status"},
		"little space and a disk": {disk, list{quota}, cause.Disk, "The load. Cure. - Nearly full."},
		"member that is behind":   {idle, list{finding(condition.Warn, condition.Behind, "Behind.")}, cause.Unknown, "Behind."},
		"other warning":           {idle, list{warning}, cause.Idle, "A sync was slow. No finished call was slow."},
		"lost member":             {load(diagnosis{kind: cause.Clients}), list{down}, cause.Unknown, "m3 is down: refused - sluice"},
		"lost member and a limit": {limit, list{down, down}, cause.Setting, "m3 is down: refused. The load. Cure. - sluice"},
		"lost leader":             {load(diagnosis{kind: cause.Leader, age: 5}), list{down}, cause.Leader, "m3 is down: refused. The load, most"},
		"lost member and a distant leader": {
			load(diagnosis{kind: cause.Network, change: report.Change{MoveTo: "b2"}}), list{down}, cause.Network, "m3 is down: refused. The load. - sluice",
		},
		"little space and a riddle": {load(diagnosis{kind: cause.Unknown, unsure: true}), list{quota}, cause.Capacity, "Nearly full."},
		"hang after a slow sync":    {load(diagnosis{kind: cause.Disk, age: 11}), list{hang}, cause.Unknown, "A sync hangs. - The load,"},
		"hang and a few calls":      {load(diagnosis{kind: cause.CPU, rare: true}), list{hang}, cause.Unknown, "A sync hangs. - For a few"},
		"hang and a doubt":          {load(diagnosis{kind: cause.CPU, unsure: true}), list{hang}, cause.Unknown, "A sync hangs. - Not sure"},
	} {
		a := withFindings(c.before, c.found, nil).WithCommand(nil)
		got := strings.Join(strings.Fields(a.Text()), " ")
		if a.Bottleneck != c.kind || !strings.HasPrefix(got, "Advice: "+c.begins) ||
			(a.Command != "") != (c.kind == cause.Setting) {
			t.Errorf("%s: %s: %s", name, a.Bottleneck, got)
		}
	}
}

func TestHeadlineIsTheWholeSentenceThatNamesTheCause(t *testing.T) {
	members := healthy()
	serves(0, 500, tally{"flood m1": 70})(members)
	members[0].User = "Acme Inc. backup"
	flood, down := advise(members, true), []condition.Condition{finding(condition.Bad, condition.Unreachable, "Down.")}
	const want = "The user Acme Inc. backup floods m1 with writes."
	for name, c := range map[string]struct {
		advice report.Advice
		want   string
	}{
		"name with a full stop": {flood, want},
		"after a finding":       {withFindings(flood, down, nil), want},
		"only a finding":        {withFindings(advise(healthy(), true), down, nil), ""},
	} {
		if got := c.advice.Headline; got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestMemberThatDoesNotRespondIsListed(t *testing.T) {
	members := healthy()
	members[0].ID, members[1].ID, members[2].ID, members[1].Meters = "a1", "b2", "c3", nil
	silent := condition.Condition{Level: condition.Bad, Kind: condition.Unreachable, Member: "b2", Text: "Silent."}
	a := withFindings(advise(members, true), []condition.Condition{silent}, members)
	if a.Bottleneck != cause.Unknown || !a.Unsure || strings.Join(a.Members, " ") != "m2" {
		t.Errorf("got %+v", a)
	}
}
