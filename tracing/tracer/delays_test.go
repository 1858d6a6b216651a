package tracer

import (
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tracing"
)

// passEntry records the stamps of the entry 7 as it passes the stages. Each step takes a millisecond, and the one that
// is named takes delay.
func passEntry(trails *tracing.Trails, slow string, delay time.Duration) {
	step := func(name string) time.Duration {
		took := time.Millisecond
		if name == slow {
			took = delay
		}
		time.Sleep(took)
		return took
	}
	stage := func(trail *tracing.Trail, name string) {
		st := tracing.Stamp{Term: 3, First: 7, Last: 7, In: tracing.Clock(), Peer: leading}
		step(name)
		if name == partPersist {
			st.Write, st.Sync = step(partWrite), step(partFsync)
		}
		st.Out = tracing.Clock()
		trail.Record(st)
	}
	stage(trails.Append, partReplicate)
	step(spanPersistWait)
	stage(trails.Persist, partPersist)
	stage(trails.Commit, partQuorum)
	step(partCommit)
	trails.Revisions.Record(7, 7)
	stage(trails.Apply, partApply)
	stage(trails.Watch, spanWatch)
	stage(trails.Sent, spanSent)
}

func TestADelayInAPeersStageShowsInItsSpan(t *testing.T) {
	for delay, names := range map[time.Duration][]string{
		150 * time.Millisecond: {spanSent},
		3 * time.Second: {
			partReplicate, spanPersistWait, partPersist, partWrite, partFsync, partQuorum, partCommit, partApply, spanWatch,
		},
		2 * waitMax: {partReplicate, partFsync, partQuorum, partApply, spanWatch},
	} {
		for _, name := range names {
			bubble.Test(t, func(t *testing.T) {
				ms := newMembers(t, nil)
				ms.run(func() {
					ms.tracers[2].Noticed(ms.tracers[0].Start(sampledParent).ForPeers(), 3, 7)
					passEntry(ms.trails[2], name, delay)
					time.Sleep(time.Second)
				})
				var took time.Duration
				var unfinished bool
				for _, s := range ms.spans[2].spans {
					if s.Name == name {
						took = time.Duration(s.End - s.Start)
						unfinished = len(s.Attrs) > 0 && s.Attrs[len(s.Attrs)-1].Key == attrUnfinished
					}
				}
				if took < min(delay, waitMax)*9/10 || unfinished != (delay > waitMax) {
					t.Errorf("a delay of %v in %s shows as %v, unfinished %t", delay, name, took, unfinished)
				}
			})
		}
	}
}
