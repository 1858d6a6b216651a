package incidents

import (
	"testing"
	"time"

	"sluice/internal/condition"
	"sluice/server/diagnosis/advice"
	"sluice/server/diagnosis/findings"
	"sluice/server/diagnosis/statuspage"
)

func lookAt(second int, harm float64, a advice.Advice, found ...findings.Finding) *look {
	return &look{harm: harm, cluster: &statuspage.Cluster{At: time.Unix(int64(second), 0), Advice: &a, Findings: found}}
}

func TestMinuteKeepsTheAdviceThatExplainsItsHarm(t *testing.T) {
	setting := advice.Advice{Bottleneck: advice.Setting, Seconds: 2}
	disk := func(seconds, ended float64) advice.Advice {
		return advice.Advice{Bottleneck: advice.Disk, Seconds: seconds, Ended: ended}
	}
	unsure := advice.Advice{Bottleneck: advice.Disk, Seconds: 60, Unsure: true}
	bad := func(kind condition.Kind) findings.Finding { return findings.Finding{Level: condition.Bad, Kind: kind} }
	for name, c := range map[string]struct {
		earlier, later *look
		replaced       bool
	}{
		"a longer view of a lasting cause":  {lookAt(2, 100, setting), lookAt(6, 150, disk(6, 0)), true},
		"the limit after an operator's fix": {lookAt(2, 100, setting), lookAt(6, 150, disk(2, 0)), false},
		"a cause that has ended":            {lookAt(2, 100, setting), lookAt(59, 150, disk(6, 50)), false},
		"a much larger incident":            {lookAt(2, 1, setting), lookAt(59, 150, disk(6, 9)), true},
		"doubt about the same incident":     {lookAt(2, 100, setting), lookAt(59, 500, unsure), false},
		"the cause behind a full mailbox":   {lookAt(2, 0, setting, bad(condition.FullMailbox)), lookAt(6, 9, disk(6, 0)), true},
		"a delay after a member was down":   {lookAt(2, 0, setting, bad(condition.Unreachable)), lookAt(6, 9, disk(6, 0)), false},
	} {
		if got := c.later.explainsMore(c.earlier); got != c.replaced {
			t.Errorf("%s: replaced is %t", name, got)
		}
	}
}

func TestViewOfTheMemberThatFeltTheCauseIsPreferred(t *testing.T) {
	felt, late := Point{Covered: 169, Rank: 7, Judged: 12}, Point{Covered: 180, Rank: 7, Judged: 60, Slow: 1}
	restarted := Point{Covered: 20, Rank: 7, Judged: 5}
	if compareViews(felt, late) <= 0 || compareViews(late, restarted) <= 0 {
		t.Errorf("got %d and %d", compareViews(felt, late), compareViews(late, restarted))
	}
}

func TestOneUnansweredRequestIsNoIncident(t *testing.T) {
	var r recorder
	for i, c := range []struct {
		peer statuspage.Member
		want bool
	}{
		{statuspage.Member{Reach: statuspage.Silent}, false},
		{statuspage.Member{Reach: statuspage.Live}, true},
		{statuspage.Member{Reach: statuspage.Silent, Failure: "connection refused"}, true},
		{statuspage.Member{Reach: statuspage.Late}, false},
		{statuspage.Member{Reach: statuspage.Late}, true},
	} {
		if got := r.confirmed(&statuspage.Cluster{Members: []statuspage.Member{c.peer}}); got != c.want {
			t.Errorf("look %d: got %t", i, got)
		}
	}
}
