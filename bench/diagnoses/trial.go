package diagnoses

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/internal/sleep"
	"sluice/internal/text"
	"sluice/server/report"
	"sluice/tests/testkit/trials"
)

const (
	warmUp, finishedAfter, curedFor = 200 * time.Millisecond, 2 * time.Second, 800 * time.Millisecond
	// stallMin is the duration of a call about which no tool may be silent.
	stallMin = 250 * time.Millisecond
	// recordDelay is how long a call can take to appear in a member's record, which is read once a second.
	recordDelay = 1200 * time.Millisecond
	// stolenPercentMax is the CPU time that a hypervisor may take. More is a second cause, which the plan does not
	// know.
	stolenPercentMax = 5
	// The members usually export all parts of a trace within exportDelay. A part that waits for a database commit
	// can take exportDelayMax.
	exportDelay, exportDelayMax = 600 * time.Millisecond, 5500 * time.Millisecond
	// networkDisk is the delay of syncs in a trial of a limit. With syncs that cost nothing, few limits matter.
	networkDisk = 8 * time.Millisecond
)

// The tools that are scored.
const (
	byAdvice   = "advice"
	byStatus   = "status"
	byVerdicts = "verdicts"
	byPath     = "critical path"
)

var tools = []string{byAdvice, byStatus, byVerdicts, byPath}

// outcome is the result of one trial. It has no score for a tool where the clients have felt nothing.
type outcome struct {
	before, during, cured experience
	sampled               experience // the part of during that the members have had time to add to their records
	since                 time.Time  // when the fault began
	disturbed             bool       // by the hypervisor
	advice                report.Advice
	votes                 map[string]votes
	status                string
	silent                []string // the tools that were
	hidesErrors           bool     // the status does
	scores                map[string]score
	causes                []trials.Cause // the right diagnoses
	recorded              *trials.Trial  // if the trials are recorded
	cluster               *cluster       // still running, for the questions of Config.Late
}

func (p plan) try(ctx context.Context, cfg Config) (o outcome, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	c := &cluster{plan: p}
	fault := &injection{cluster: c}
	defer func() {
		cancel()
		err = errors.Join(err, fault.running.Wait())
		if err == nil && cfg.Late > 0 && o.scores != nil {
			c.disconnect()
			o.cluster = c
		} else {
			err = errors.Join(err, c.stop())
		}
	}()
	if err := c.start(ctx, cfg); err != nil {
		return o, err
	}
	if p.incident != nil && p.incident.prepare != nil {
		if err := p.incident.prepare(ctx, fault); err != nil {
			return o, err
		}
	}
	clients := make([]*clientv3.Client, p.clients)
	for i := range clients {
		if clients[i], err = c.connect("root", p.endpoints...); err != nil {
			return o, err
		}
	}
	if err := p.prepare(ctx, clients[0]); err != nil {
		return o, err
	}
	for i := 0; p.fault == smallLimit && i < p.members; i++ {
		c.delaySyncs[i](networkDisk)
	}
	fault.running.Go(func() error {
		c.run(ctx, clients)
		return nil
	})
	if err := fault.measure(ctx, &o); err != nil || o.disturbed {
		return o, err
	}
	slower := 2*o.during.mean >= 3*o.before.mean && (p.saturating || o.during.mean >= o.before.mean+5*time.Millisecond)
	felt := slower || o.wasSlow() || o.hasFailed() || fault.lag.Load() >= int64(200*time.Millisecond)
	if !felt && !p.alwaysScored() {
		if o.sampled.hasManyErrors() {
			err = c.askStatus(ctx, &o)
		}
		return o, err
	}
	if cfg.Record != "" {
		o.recorded = &trials.Trial{Plan: p.String()}
	}
	if err := c.diagnose(ctx, &o); err != nil || p.course != lasting || p.second != nil {
		return o, err
	}
	return o, c.followAdvice(ctx, &o)
}

func (p plan) alwaysScored() bool { return p.fault == none || p.incident != nil && !p.incident.ifFelt }

func (o *outcome) wasSlow() bool   { return o.during.slow >= time.Second }
func (o *outcome) hasFailed() bool { return o.during.failures >= 5 }

// measure begins the fault, and returns when the tools are to be asked.
func (f *injection) measure(ctx context.Context, o *outcome) error {
	if err := sleep.OrError(ctx, warmUp+f.quiet); err != nil {
		return err
	}
	o.since = time.Now()
	o.before = f.journal.between(o.since.Add(-f.quiet), f.quiet)
	ticks, acting := process.ReadTicks(), ctx
	if f.course == finished {
		var cancel context.CancelFunc
		acting, cancel = context.WithTimeout(ctx, finishedAfter)
		defer cancel()
	}
	if err := f.begin(acting); err != nil {
		return err
	}
	err := sleep.OrError(ctx, f.askAfter)
	lasts := time.Since(o.since)
	o.sampled = f.journal.between(o.since, lasts-recordDelay)
	if f.course == finished {
		lasts = finishedAfter
	}
	o.during = f.journal.between(o.since, lasts)
	o.disturbed = process.ReadTicks().StolenPercentSince(ticks) > stolenPercentMax
	return err
}

// followAdvice runs the advice's command, which must help.
func (c *cluster) followAdvice(ctx context.Context, o *outcome) error {
	if o.advice.Command == "" {
		if c.fault == distantLeader && o.scores[byAdvice] == right {
			o.scores[byAdvice] = undecided
		}
		return nil
	}
	if _, err := c.shell(ctx, o.advice.Command); err != nil {
		return err
	}
	err := sleep.OrError(ctx, 500*time.Millisecond+curedFor) // first for the requests in flight
	o.cured = c.journal.between(time.Now().Add(-curedFor), curedFor)
	if o.cured.rate < 1.1*o.during.rate && 10*o.cured.mean > 9*o.during.mean || o.cured.failed > o.during.failed+0.01 {
		o.scores[byAdvice] = wrong
	}
	return err
}

// diagnose asks the tools, and scores those that have something to explain.
func (c *cluster) diagnose(ctx context.Context, o *outcome) error {
	asked := c.asked
	if c.fault == expensive || c.fault == bigDelete { // only the member that was called shows key names
		asked = c.target
	}
	out, err := c.tune(ctx, asked, "--advise -o json")
	if err != nil {
		return err
	}
	if err := json.Unmarshal(out, &o.advice); err != nil {
		return err
	}
	o.causes = c.causes(o.during.longest)
	if o.recorded != nil {
		if err := c.record(ctx, o, asked); err != nil {
			return err
		}
	}
	if err := c.askStatus(ctx, o); err != nil {
		return err
	}
	o.scores = map[string]score{byAdvice: scoreAdvice(o.causes, o.advice)}
	if c.alwaysScored() || o.wasSlow() || o.hasFailed() {
		o.scores[byStatus] = c.scoreStatus(o.causes, o.status)
	}
	c.findSilence(o)
	if !o.wasSlow() {
		return nil
	}
	if err := c.collectVotes(o); err != nil {
		return err
	}
	for tool, v := range o.votes {
		o.scores[tool] = c.score(tool, o.causes, v.winner(50*time.Millisecond))
	}
	return nil
}

func (c *cluster) askStatus(ctx context.Context, o *outcome) error {
	out, err := c.shell(ctx, "sluice status --data-dir "+text.Quote(c.Members[c.asked].Dir)+" || [ $? = 1 ]")
	o.status = conclusions.FindString(string(out))
	o.hidesErrors = c.hidesErrors(o.status, o.sampled)
	return err
}

func (c *cluster) collectVotes(o *outcome) (err error) {
	o.votes = map[string]votes{byVerdicts: {}}
	for i, file := range c.logs {
		log, err := os.ReadFile(file.Name())
		if err != nil {
			return err
		}
		c.addVerdicts(o.votes[byVerdicts], name(i), log, o.since)
	}
	// No Sluice member has served a call, or none has timed the delay.
	if !slices.ContainsFunc(c.endpoints, func(i int) bool { return !slices.Contains(c.etcd, i) }) ||
		c.incident != nil && c.incident.untimed {
		o.votes = nil
		return nil
	}
	if slices.Contains([]fault{none, flood, slowWatchers, memoryLimit}, c.fault) || c.incident != nil && !c.incident.hasSpan {
		return nil
	}
	whole := time.Now().Add(-exportDelay)
	o.votes[byPath], err = c.pathVotes(o.since, whole)
	if err == nil && c.score(byPath, o.causes, o.votes[byPath].winner(0)) == undecided {
		time.Sleep(exportDelayMax)
		o.votes[byPath], err = c.pathVotes(o.since, whole.Add(exportDelay))
	}
	return err
}

// pathVotes reads the traces of the slow calls that ended in an interval.
func (c *cluster) pathVotes(from, to time.Time) (votes, error) {
	all, err := decodeTraces(c.collector.Exports())
	v := votes{}
	for _, t := range all {
		root, _ := t.Root()
		if root.End > from.UnixNano() && root.End < to.UnixNano() &&
			root.Took() > 100*time.Millisecond && ofLoad(root.Name) {
			v[pathDiagnosis(t)] += root.Took()
		}
	}
	return v, err
}
