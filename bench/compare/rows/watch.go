package rows

import (
	"fmt"

	"sluice/bench/compare"
)

// fan is a fan-out: puts at a rate, each delivered to all watchers.
type fan struct {
	watchers, perStream, size int // as planned
	rate                      float64
	slow                      int // streams of ten that are not read
}

// stampedPuts are the puts that the workloads' watchers receive.
func (s settings) stampedPuts(rate float64, size int) traffic {
	return s.limit(keyCalls{keys: 1000, valueBytes: size}.steady(1, rate))
}

// cell runs the puts alone, for the writer's quiet latency, then with the watchers.
func (f fan) cell(s settings, main ...string) cell {
	watchers := s.size(f.watchers)
	perStream := min(f.perStream, watchers)
	name := fmt.Sprintf("%d watchers, %d per stream, %d B, %.0f puts/s, lean client", watchers, perStream, f.size, f.rate)
	if f.slow > 0 {
		name += fmt.Sprintf(", %d %% never read", f.slow*10)
	}
	streams := watchers / perStream
	deaf := watch{conns: 1, streams: streams * f.slow / 10, perStream: perStream, prefix: prefix, deaf: true}
	readers := watch{conns: 10, streams: streams - deaf.streams, perStream: perStream, prefix: prefix}
	return newCell(name, "event", func(t *compare.Trial) {
		send := s.stampedPuts(f.rate, f.size).open(t)
		quiet, writer := quantile(&send().Latency, 0.99), 0.0
		crowd := readers.join(t)
		deaf.join(t)
		t.Add(Rate, measure(t, func() int {
			writes := send()
			events := writes.Succeeded * readers.streams * perStream
			crowd.await(&crowd.events, events)
			writer = quantile(&writes.Latency, 0.99)
			return events
		}))
		addLatency(t, crowd.leave())
		t.Add(Writer, writer)
		t.Add(Quiet, quiet)
		t.Add(Slowdown, writer/quiet)
	}, main...)
}

// W8: one event, many watchers.
func fanOuts(s settings) []cell {
	return on(member(nil),
		fan{watchers: 100, perStream: 1, size: 256, rate: 500}.cell(s),
		fan{watchers: 100, perStream: 1, size: 1024, rate: 20}.cell(s).long(),
		fan{watchers: 1000, perStream: 10, size: 1024, rate: 20}.cell(s, CPU, Slowdown),
		fan{watchers: 1000, perStream: 10, size: 1024, rate: 20, slow: 1}.cell(s),
		fan{watchers: 1000, perStream: 1, size: 256, rate: 20}.cell(s).long(),
		fan{watchers: 10000, perStream: 100, size: 256, rate: 5}.cell(s).long())
}

// watchUnderReads times events on a connection of the stock client that also lists all the time.
func watchUnderReads(s settings) cell {
	keys := s.size(1000)
	name := fmt.Sprintf("events 1 KB, 20/s, LISTs of %d x 1 KB on the same connection, stock client", keys)
	return newCell(name, "event", func(t *compare.Trial) {
		c, send, events := connect(t, t.Targets[0]), s.stampedPuts(20, 1024).open(t), &sent{}
		wait := c.timeEvents(prefix, events.Add)
		list := s.list(keys, "1 KB", unary).stockCall
		for range 4 {
			t.Go(func() {
				for { // a call fails once the trial has ended
					list(c)
				}
			})
		}
		measureCalls(t, func() *sent {
			send()
			c.put(prefix, "")
			wait()
			return events
		})
	}, P99)
}
