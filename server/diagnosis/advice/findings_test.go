package advice

import (
	"strings"
	"testing"

	"sluice/internal/condition"
	"sluice/server/diagnosis/findings"
)

func finding(level condition.Level, kind condition.Kind, text string) findings.Finding {
	return findings.Finding{Level: level, Kind: kind, Text: text}
}

func TestAPresentProblemComesBeforeTheLoadsAnswer(t *testing.T) {
	alarm := finding(condition.Bad, condition.Alarm, "NOSPACE for \x1b[2J")
	quota := finding(condition.Warn, condition.Quota, "Nearly full.")
	hang := finding(condition.Bad, condition.Slow, "A sync hangs.")
	down := finding(condition.Bad, condition.Unreachable, "m3 is down: refused")
	leaderless := finding(condition.Bad, condition.NoLeader, "No leader.")
	warning := finding(condition.Warn, condition.Slow, "A sync was slow.")
	load := func(d diagnosis) Advice {
		d.fact, d.cure = stating("the load"), "Cure."
		return d.write()
	}
	disk, idle := load(diagnosis{kind: Disk}), load(diagnosis{kind: Idle})
	limit := load(diagnosis{kind: Setting, setting: "a", recommended: "1"})
	type list = []findings.Finding
	for name, c := range map[string]struct {
		before Advice
		found  list
		kind   Bottleneck
		begins string
	}{
		"alarm":                   {idle, list{alarm}, Alarm, `NOSPACE for \x1b[2J - sluice status`},
		"alarm beside a limit":    {limit, list{alarm}, Alarm, `NOSPACE for \x1b[2J - The load. - sluice status`},
		"alarm and a lost member": {limit, list{down, alarm}, Alarm, "m3 is down: refused - The load. - NOSPACE"},
		"no leader":               {load(diagnosis{kind: Leader}), list{leaderless, alarm}, Leader, "No leader. - NOSPACE"},
		"little space":            {idle, list{quota}, Capacity, "Nearly full. - sluice status"},
		"little space and a disk": {disk, list{quota}, Disk, "The load. Cure. - Nearly full."},
		"member that is behind":   {idle, list{finding(condition.Warn, condition.Behind, "Behind.")}, Unknown, "Behind."},
		"other warning":           {idle, list{warning}, Idle, "A sync was slow. No finished call was slow."},
		"lost member":             {load(diagnosis{kind: Clients}), list{down}, Unknown, "m3 is down: refused - sluice"},
		"lost member and a limit": {limit, list{down, down}, Setting, "m3 is down: refused. The load. Cure. - sluice"},
		"lost leader":             {load(diagnosis{kind: Leader, age: 5}), list{down}, Leader, "m3 is down: refused. The load, most"},
		"lost member and a distant leader": {
			load(diagnosis{kind: Network, moveTo: "b2"}), list{down}, Network, "m3 is down: refused. The load. - sluice",
		},
		"little space and a riddle": {load(diagnosis{kind: Unknown, unsure: true}), list{quota}, Capacity, "Nearly full."},
		"hang after a slow sync":    {load(diagnosis{kind: Disk, age: 11}), list{hang}, Unknown, "A sync hangs. - The load,"},
		"hang and a few calls":      {load(diagnosis{kind: CPU, rare: true}), list{hang}, Unknown, "A sync hangs. - For a few"},
		"hang and a doubt":          {load(diagnosis{kind: CPU, unsure: true}), list{hang}, Unknown, "A sync hangs. - Not sure"},
	} {
		a := c.before.WithCapacity(c.found).WithCommand(nil)
		got := strings.Join(strings.Fields(a.Text()), " ")
		if a.Bottleneck != c.kind || !strings.HasPrefix(got, "Advice: "+c.begins) ||
			(a.Command != "") != (c.kind == Setting) {
			t.Errorf("%s: %s: %s", name, a.Bottleneck, got)
		}
	}
}

func TestHeadlineIsTheWholeSentenceThatNamesTheCause(t *testing.T) {
	members := healthy()
	serves(0, 500, tally{"flood m1": 70})(members)
	members[0].User = "Acme Inc. backup"
	flood, down := Advise(members, true), []findings.Finding{finding(condition.Bad, condition.Unreachable, "Down.")}
	const want = "The user Acme Inc. backup floods m1 with writes."
	for name, c := range map[string]struct {
		advice Advice
		want   string
	}{
		"name with a full stop": {flood, want},
		"after a finding":       {flood.WithCapacity(down), want},
		"only a finding":        {Advise(healthy(), true).WithCapacity(down), ""},
	} {
		if got := c.advice.Headline; got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestMemberThatDoesNotRespondIsListed(t *testing.T) {
	members := healthy()
	members[0].ID, members[1].ID, members[2].ID, members[1].Meters = "a1", "b2", "c3", nil
	silent := findings.Finding{Level: condition.Bad, Kind: condition.Unreachable, Member: "b2", Text: "Silent."}
	a := Advise(members, true).WithCapacity([]findings.Finding{silent})
	if a.Bottleneck != Unknown || !a.Unsure || strings.Join(a.Members, " ") != "m2" {
		t.Errorf("got %+v", a)
	}
}
