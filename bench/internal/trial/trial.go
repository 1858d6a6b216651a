package trial

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/internal/probe"
	"sluice/bench/internal/procfs"
	"sluice/server/tune"
)

const (
	beforeFor, faultFor, curedFor = 400 * time.Millisecond, 3 * time.Second, 800 * time.Millisecond
	// onset is how long the members have to notice a fault before their verdicts count.
	onset = 700 * time.Millisecond
	// stolenPercentMax is the CPU time that a hypervisor may take. More is a second cause, which the plan does not know.
	stolenPercentMax = 5
	// exportDelay is how long the members may take to export all parts of a trace.
	exportDelay = 600 * time.Millisecond
	// networkDisk is the delay of syncs in a trial of a limit. With syncs that cost nothing, few limits matter.
	networkDisk = 8 * time.Millisecond
)

// The tools that are scored.
const (
	byAdvice   = "advice"
	byVerdicts = "verdicts"
	byPath     = "critical path"
)

var tools = []string{byAdvice, byVerdicts, byPath}

// outcome is the result of one trial. It has no score for a tool where the clients have felt nothing.
type outcome struct {
	before, during, cured experience
	since                 time.Time // from which slow requests count
	disturbed             bool      // by the hypervisor
	advice                tune.Advice
	votes                 map[string]votes
	answers               map[string]answer
	scores                map[string]score
}

func (p plan) try(ctx context.Context, cfg Config) (o outcome, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	c := &cluster{plan: p}
	fault := &injection{cluster: c}
	defer func() {
		cancel()
		err = errors.Join(err, fault.running.Wait(), c.stop())
	}()
	if err := c.start(ctx, cfg); err != nil {
		return o, err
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
	p.run(ctx, clients, beforeFor/2) // to open the connections
	o.before = p.run(ctx, clients, beforeFor)
	slow := 3 * o.before.mean / 2
	if !p.saturating {
		slow = max(slow, o.before.mean+5*time.Millisecond)
	}
	// A change also starts the advice's window.
	if _, err := c.tune(ctx, everyone, fmt.Sprint("trace-slow=", slow)); err != nil {
		return o, err
	}
	if err := fault.begin(ctx); err != nil {
		return o, err
	}
	o.since = time.Now().Add(onset)
	ticks := procfs.ReadTicks()
	o.during = p.run(ctx, clients, faultFor)
	if o.disturbed = procfs.ReadTicks().StolenPercentSince(ticks) > stolenPercentMax; o.disturbed {
		return o, nil
	}
	slower := p.fault == none || o.during.mean >= slow
	if !slower && o.during.failed < 0.1 && time.Duration(fault.lag.Load()) < 200*time.Millisecond {
		return o, nil
	}
	if err := c.diagnose(ctx, &o, slower); err != nil {
		return o, err
	}
	if o.advice.Command == "" {
		if p.fault == distantLeader && o.scores[byAdvice] == right {
			o.scores[byAdvice] = undecided
		}
		return o, nil
	}
	if _, err := c.shell(ctx, o.advice.Command); err != nil {
		return o, err
	}
	if err := probe.Sleep(ctx, 300*time.Millisecond); err != nil { // for the requests in flight
		return o, err
	}
	o.cured = p.run(ctx, clients, curedFor)
	if o.cured.rate < 1.1*o.during.rate && 10*o.cured.mean > 9*o.during.mean || o.cured.failed > o.during.failed+0.01 {
		o.scores[byAdvice] = wrong
	}
	return o, nil
}

// diagnose asks for the advice, and the other tools if requests have become slower.
func (c *cluster) diagnose(ctx context.Context, o *outcome, slower bool) error {
	o.votes = map[string]votes{}
	if slower {
		o.votes[byVerdicts], o.votes[byPath] = votes{}, votes{}
		for i, file := range c.logs {
			log, err := os.ReadFile(file.Name())
			if err != nil {
				return err
			}
			o.votes[byVerdicts].addVerdicts(name(i), log, o.since)
		}
	}
	out, err := c.tune(ctx, 0, "--advise -o json")
	if err != nil {
		return err
	}
	if err := json.Unmarshal(out, &o.advice); err != nil {
		return err
	}
	whole := time.Now().Add(-exportDelay).UnixNano()
	for _, t := range c.collector.traces() {
		root, _ := t.Root()
		counts := time.Unix(0, root.End).After(o.since) && root.End < whole
		if slower && counts && root.Attributes["sluice.blame"] != "" && ofLoad(root.Name) {
			o.votes[byPath][pathAnswer(t)] += root.Took()
		}
	}
	o.answers, o.scores = map[string]answer{byAdvice: c.adviceAnswer(o.advice)}, map[string]score{}
	for tool, v := range o.votes {
		o.answers[tool] = v.winner(50 * time.Millisecond)
	}
	for tool, a := range o.answers {
		o.scores[tool] = c.score(tool, a)
	}
	return nil
}
