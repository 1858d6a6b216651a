package diagnoses

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"sluice/bench/report/term"
	"sluice/internal/sleep"
	"sluice/internal/text"
	history "sluice/server/features/diagnosis/incidents"
	"sluice/tests/testkit/trials"
)

// forgottenAfter is when the minute of a trial has ended, and the live advice has forgotten it.
const forgottenAfter = 65 * time.Second

// lateQuestions asks the incident history about finished trials, while further trials run.
type lateQuestions struct {
	running sync.WaitGroup

	mu            sync.Mutex // guards below
	live, history map[score]int
	listed        map[bool][2]int // the trials with and without a cause: all, and those with an incident
	details       []string
	err           error
}

// ask takes over a trial's cluster, whose load and fault have ended.
func (q *lateQuestions) ask(ctx context.Context, c *cluster, o outcome, seed uint64, after time.Duration) {
	asked := time.Now()
	q.running.Go(func() {
		m, err := c.askLate(ctx, o.since, asked, after)
		err = errors.Join(err, c.stop())
		q.mu.Lock()
		defer q.mu.Unlock()
		if err != nil {
			q.err = errors.Join(q.err, fmt.Errorf("history of seed %d: %w", seed, err))
			return
		}
		causes := slices.Clone(o.causes)
		for i := range causes { // the history's advice has its own time
			causes[i].Lasts, causes[i].Ended = false, false
		}
		q.count(causes, m, scoreAdvice(o.causes, o.advice), seed)
	})
}

func (q *lateQuestions) count(causes []trials.Cause, m history.Minute, live score, seed uint64) {
	if q.live == nil {
		q.live, q.history, q.listed = map[score]int{}, map[score]int{}, map[bool][2]int{}
	}
	late, healthy := scoreAdvice(causes, m.Advice), causes[0].Name == trials.Healthy
	q.live[live]++
	q.history[late]++
	counts := q.listed[healthy]
	counts[0]++
	if m.Trouble != nil {
		counts[1]++
	}
	q.listed[healthy] = counts
	if late != right || healthy == (m.Trouble != nil) {
		q.details = append(q.details, fmt.Sprintf("%d: advice %s; history %s, in an incident: %t\n%s",
			seed, live, late, m.Trouble != nil, m.Advice.Text()))
	}
}

// askLate kills every member, and starts them again once after has passed. It returns the worst minute that sluice
// status --since has of the trial. The members are down for most of that time, so that they disturb no other trial.
func (c *cluster) askLate(ctx context.Context, from, to time.Time, after time.Duration) (m history.Minute, err error) {
	sleep.For(ctx, forgottenAfter)
	c.Kill()
	err = sleep.OrError(ctx, after-forgottenAfter)
	for i := 0; err == nil && i < len(c.Members); i++ {
		err = c.Members[i].Spawn()
	}
	if err != nil {
		return m, err
	}
	status := func(flags string) ([]byte, error) {
		return c.shell(ctx, "sluice status -o json --data-dir "+text.Quote(c.Members[c.asked].Dir)+" "+flags+" || [ $? = 1 ]")
	}
	var timeline history.Timeline
	const attemptsMax = 10 // a fault may have left a member that does not start
	for attempt := 0; attempt < attemptsMax && (timeline.To.IsZero() || len(timeline.Missing) > len(c.etcd)); attempt++ {
		sleep.For(ctx, time.Second)
		out, _ := status("--since " + from.Format(time.RFC3339))
		timeline = history.Timeline{}
		_ = json.Unmarshal(out, &timeline) // the member may still be starting
	}
	minutes := slices.DeleteFunc(timeline.Points, func(p history.Point) bool { return p.At.After(to) })
	if len(minutes) == 0 {
		return m, errors.New("it has no minute of the trial")
	}
	worst := slices.MaxFunc(minutes, func(a, b history.Point) int {
		return cmp.Or(cmp.Compare(a.Slow+a.Failed, b.Slow+b.Failed), cmp.Compare(a.P99, b.P99))
	})
	out, err := status("--at " + worst.At.Format(time.RFC3339))
	return m, errors.Join(err, json.Unmarshal(out, &m))
}

// report waits for the answers and prints them. The history may be right in three trials of a hundred fewer.
func (q *lateQuestions) report(out *term.Writer) error {
	q.running.Wait()
	if q.live == nil {
		return q.err
	}
	for _, detail := range q.details {
		out.Linef("%s", detail)
	}
	table := term.Table{Head: []string{"asked", "right", "undecided", "wrong"}, Keys: 1}
	for i, counts := range []map[score]int{q.live, q.history} {
		table.Rows = append(table.Rows, []string{
			[]string{"at once", "late, from the history"}[i],
			fmt.Sprint(counts[right]), fmt.Sprint(counts[undecided]), fmt.Sprint(counts[wrong]),
		})
	}
	out.Table(table)
	out.Linef("The history lists an incident in %d of %d trials with a cause, and in %d of %d without.",
		q.listed[false][1], q.listed[false][0], q.listed[true][1], q.listed[true][0])
	if 100*(q.live[right]-q.history[right]) > 3*(q.listed[false][0]+q.listed[true][0]) {
		return errors.Join(q.err, errors.New("the history is right less often than the live advice"))
	}
	return q.err
}
