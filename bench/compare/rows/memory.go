package rows

import (
	"time"

	"sluice/bench/compare"
)

// settle is how long a member is left alone before its memory is read: time for a collection and for pages
// to go back to the kernel.
const settle = 4 * time.Second

// resident is the member's resident bytes once it has been left alone.
func resident(t *compare.Trial) int64 {
	t.Sleep(settle)
	return t.Totals().Resident
}

// memoryEach tells what n idle things cost in resident memory, each.
func memoryEach(name, thing string, n int, open func(*compare.Trial), main ...string) cell {
	return newCell(thousands(n)+name, thing, func(t *compare.Trial) {
		before := resident(t)
		open(t)
		after := resident(t)
		t.Add(Resident, mebi(after))
		t.Add(Each, float64(after-before)/float64(n))
	}, main...).slow()
}

// W16: memory, at rest and per idle thing.
func memory(s settings) []cell {
	keys, conns, streams, watchers := s.size(300_000), s.size(5_000), s.size(10_000), s.size(200_000)
	atRest := func(name string) cell {
		return newCell(name, "member", func(t *compare.Trial) { t.Add(Resident, mebi(resident(t))) }, Resident).slow()
	}
	idleWatches := func(conns, streams, perStream int) func(*compare.Trial) {
		return func(t *compare.Trial) { watch{conns: conns, streams: streams, perStream: perStream}.join(t) }
	}
	// Each connection has made a call, as a client's would have.
	oneCall := keyCalls{keys: 1, getShare: 1, serializable: true}.closed(conns, 1, 0)
	oneCall.calls = conns
	perStream := max(1, watchers/min(streams, 1000))
	shared := watchers / perStream
	return on(newMember(nil),
		atRest("idle"),
		atRest(thousands(keys)+" keys x 256 B").after(filled(keys, 256)),
		memoryEach(" idle watch streams on 100 connections", "stream", streams, idleWatches(100, streams, 1), Each),
		memoryEach(" idle connections", "connection", conns, func(t *compare.Trial) { oneCall.send(t) }).long(),
		memoryEach(" idle watchers on "+thousands(shared)+" streams", "watcher", shared*perStream,
			idleWatches(20, shared, perStream)).long())
}
