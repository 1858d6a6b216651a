package tracer

import (
	"encoding/json"
	"testing"
	"time"

	"sluice/internal/pacer"
	"sluice/tracing"
)

func TestSlowSyncNamesTheJobThatItWaitedBehind(t *testing.T) {
	now := ms(0)
	p := pacer.New(pacer.Config{Now: func() int64 { return now }})
	job := p.Begin(pacer.Compaction, nil)
	job.Start()
	now = ms(200)
	job.End()

	local := func(p *pacer.Pacer) evidence {
		s := Story{Append: stamp(3, 4), Persist: disk(4, 206, 1, 200), Commit: stamp(1, 9), Apply: stamp(207, 208)}
		s.findJob(p)
		return evidence{own: s}
	}
	// Member 1 leads, and member 2 reports a slow sync behind a job.
	remote := func(kind pacer.Kind) evidence {
		sent := Story{Append: from(1, 5, 6), Persist: disk(6, 204, 1, 196), Felt: true, job: kind}
		var received wireStory
		if text, err := json.Marshal(sent.wire(0)); err != nil || json.Unmarshal(text, &received) != nil {
			t.Fatalf("%s: %v", text, err)
		}
		follower := received.story()
		follower.Member = 2
		return evidence{others: []Story{follower}, own: Story{
			Append: stamp(3, 4), Persist: disk(4, 6, 0.5, 1), Commit: stamp(1, 206), Apply: stamp(207, 208),
			Acks: []tracing.Stamp{from(2, 150, 206)},
		}}
	}
	for name, c := range map[string]struct {
		e    evidence
		want culprit
	}{
		"a job here":            {local(p), culprit{"compaction", 1}},
		"no job":                {local(nil), culprit{partFsync, 1}},
		"a job on the follower": {remote(pacer.Backup), culprit{"backup", 2}},
		"an unknown job":        {remote("new"), culprit{partFsync, 2}},
	} {
		trip := put(209, 210)
		c.e.trip, c.e.self, c.e.own.Member, c.e.beat = &trip, 1, 1, 100*time.Millisecond
		if got, _ := c.e.verdict(way(&trip, &c.e.own)); got != c.want {
			t.Errorf("%s: blamed %v, want %v", name, got, c.want)
		}
	}
}
