package verdict

import (
	"slices"
	"testing"
	"time"
)

// change modifies an outcome in which three members served all their writes.
type change func(*Outcome)

func outcome(changes []change) Outcome {
	var o Outcome
	for _, member := range []string{"m1", "m2", "m3"} {
		o.Probes = append(o.Probes, Probe{Kind: Write, Member: member, During: Tally{OK: 20}})
	}
	for _, apply := range changes {
		apply(&o)
	}
	return o
}

// at changes the probes of the first n members.
func at(n int, apply func(*Probe)) change {
	return func(o *Outcome) {
		for i := range n {
			apply(&o.Probes[i])
		}
	}
}

func fail(n, failed int) change {
	return at(n, func(p *Probe) { p.During = Tally{OK: 20 - failed, Failed: failed} })
}
func refuse(n int) change { return at(n, func(p *Probe) { p.Refused = 1 }) }
func down(n int) change   { return at(n, func(p *Probe) { p.Down = true }) }
func late(seconds time.Duration) change {
	return at(1, func(p *Probe) { p.Late = seconds * time.Second })
}
func faulty(members ...string) change { return func(o *Outcome) { o.Hit = append(o.Hit, members) } }
func fenced(o *Outcome)               { o.Fenced = []string{"m1"} }
func stuck(o *Outcome)                { o.Stuck = "unhealthy cluster" }
func unsettled(o *Outcome)            { o.Gap, o.Elections, o.Exits = time.Minute, 20, 3 }
func leaseLost(o *Outcome)            { o.LeaseLost = true }

func calm(o *Outcome)    { o.Calm = true }
func expired(o *Outcome) { o.Leases = Tally{OK: 1999, Failed: 1} }

// balanced adds a client with all endpoints.
func balanced(failed int) change {
	return func(o *Outcome) {
		o.Probes = append(o.Probes, Probe{Member: AnyMember, During: Tally{OK: 9 - failed, Failed: failed}})
	}
}

func silent(seconds time.Duration) change {
	return func(o *Outcome) { o.Watches = []Watch{{"m1", seconds * time.Second}} }
}

func jsonError(code, status int) change {
	return func(o *Outcome) { o.JSONErrors = []JSONError{{"/v3/lease/keepalive", code, status}} }
}

func TestJudge(t *testing.T) {
	type changes = []change
	everywhere := faulty("m1", "m2", "m3")
	for name, c := range map[string]struct {
		sluice, etcd changes
		want         Class
	}{
		"both serve":                        {},
		"gaps and counts are only reported": {sluice: changes{unsettled}},
		"etcd is worse":                     {etcd: changes{down(3), fail(3, 20), refuse(3), stuck}},
		"one member stays down":             {sluice: changes{down(1)}, want: NeedsOperator},
		"a faulty member stays down":        {sluice: changes{down(1), faulty("m1")}, want: NeedsOperator},
		"both stay down":                    {sluice: changes{down(3)}, etcd: changes{down(3)}},
		"more members stay down":            {sluice: changes{down(3)}, etcd: changes{down(1)}, want: NeedsOperator},
		"a removal fails":                   {sluice: changes{stuck}, want: NeedsOperator},
		"a removal fails on both":           {sluice: changes{stuck}, etcd: changes{stuck}},
		"a damaged member is fenced":        {sluice: changes{down(1), fail(1, 20), fenced}},
		"a fence excuses no other member":   {sluice: changes{down(2), fenced}, want: NeedsOperator},
		"a fence alone excuses no removal":  {sluice: changes{stuck, fenced, faulty("m1")}, want: NeedsOperator},
		"no majority is sound":              {sluice: changes{stuck, balanced(3), fenced, faulty("m2")}, etcd: changes{balanced(0)}},
		"one refusal":                       {sluice: changes{refuse(1)}, want: Refuses},
		"both refuse":                       {sluice: changes{refuse(1)}, etcd: changes{refuse(1)}},
		"a refusal while etcd fails":        {sluice: changes{refuse(1)}, etcd: changes{fail(1, 10)}},
		"a few timeouts":                    {sluice: changes{fail(3, 4)}},
		"many timeouts":                     {sluice: changes{fail(1, 5)}, want: FailsDuring},
		"both time out":                     {sluice: changes{fail(3, 20)}, etcd: changes{fail(3, 5)}},
		"a faulty member falls behind":      {sluice: changes{fail(1, 20), refuse(1), faulty("m1")}},
		"its trouble spreads":               {sluice: changes{refuse(3), faulty("m1")}, want: Refuses},
		"all are faulty and fail":           {sluice: changes{fail(3, 8), everywhere}, want: FailsDuring},
		"a shared fault excuses nobody":     {sluice: changes{fail(1, 8), everywhere}, want: FailsDuring},
		"a second fault stays local":        {sluice: changes{fail(1, 8), everywhere, faulty("m1")}},
		"recovery is a little later":        {sluice: changes{late(6)}, etcd: changes{late(2)}},
		"recovery is much later":            {sluice: changes{late(8)}, etcd: changes{late(2)}, want: RecoversLate},

		"a live lease expires":        {sluice: changes{expired}, want: LosesLease},
		"a short stall":               {sluice: changes{silent(1)}, etcd: changes{silent(0)}},
		"a short stall in a calm run": {sluice: changes{silent(1), calm}, etcd: changes{silent(0)}, want: SilentWatch},
		"a faulty member attracts clients": {
			sluice: changes{balanced(3), faulty("m1")}, etcd: changes{balanced(0)}, want: FailsDuring,
		},
		"a fenced member attracts clients": {
			sluice: changes{balanced(3), fenced}, etcd: changes{balanced(0)}, want: FailsDuring,
		},
		"a lease is lost on both":      {sluice: changes{leaseLost}, etcd: changes{leaseLost}, want: LosesLease},
		"only etcd loses a lease":      {etcd: changes{leaseLost}},
		"a watch is silent":            {sluice: changes{silent(7)}, etcd: changes{silent(0)}, want: SilentWatch},
		"both watches are silent":      {sluice: changes{silent(9)}, etcd: changes{silent(7)}},
		"a faulty member's watch lags": {sluice: changes{silent(7), faulty("m1")}, etcd: changes{silent(0)}},
		"an error has the same status": {sluice: changes{jsonError(14, 503)}, etcd: changes{jsonError(14, 503)}},
		"the errors differ":            {sluice: changes{jsonError(14, 503)}, etcd: changes{jsonError(4, 504)}},
		"an error has another status": {
			sluice: changes{jsonError(14, 200)}, etcd: changes{jsonError(14, 503)}, want: WrongStatus,
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := Judge(outcome(c.sluice), outcome(c.etcd))
			if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || got[0].Class != c.want) {
				t.Errorf("got %v, want %q", got, c.want)
			}
		})
	}
}

func TestRecoveredIgnoresOnlyFencedMembers(t *testing.T) {
	if !outcome([]change{down(1), fenced}).Recovered() {
		t.Error("a fenced member counts as an outage")
	}
	if outcome([]change{down(2), fenced}).Recovered() || outcome([]change{stuck}).Recovered() {
		t.Error("an outage counts as recovered")
	}
}

func TestConfirmedKeepsTheClassesOfBothRuns(t *testing.T) {
	got := Confirmed([]Finding{{Refuses, "first"}, {RecoversLate, "first"}},
		[]Finding{{NeedsOperator, "rerun"}, {Refuses, "rerun"}})
	if !slices.Equal(got, []Finding{{Refuses, "rerun"}}) {
		t.Errorf("got %v", got)
	}
}

func TestLateRecoveryConfirmsARunWithoutRecovery(t *testing.T) {
	if got := Confirmed([]Finding{{Class: NeedsOperator}}, []Finding{{Class: RecoversLate}}); len(got) != 1 {
		t.Errorf("got %v", got)
	}
}
