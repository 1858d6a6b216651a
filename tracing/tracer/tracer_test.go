package tracer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/mailbox"
	"sluice/tests/testkit/bubble"
	"sluice/tracing"
	"sluice/tracing/internal/sampling"
	"sluice/tracing/metrics"
)

// kept is an exporter that keeps what it is given.
type kept struct {
	mu    sync.Mutex
	spans []tracing.Span
	full  bool
}

func (k *kept) Room() bool { return !k.full }

func (k *kept) Export(spans []tracing.Span) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.spans = append(k.spans, spans...)
}

// members are Tracers that ask each other, without a network.
type members struct {
	t       *testing.T
	tracers []*Tracer
	trails  []*tracing.Trails
	spans   []*kept
	metrics []*metrics.Metrics
	silent  map[uint64]bool // members that do not answer
	asked   int
}

const leading = 2 // of three

func newMembers(t *testing.T, change func(*Config)) *members {
	ms := &members{t: t, silent: map[uint64]bool{}}
	fellows := []Fellow{{1, "m1", true}, {2, "m2", true}, {3, "m3", true}, {4, "etcd", false}}
	for i := range 3 {
		metrics, spans, trails := metrics.New(false), &kept{}, tracing.NewTrails(0)
		cfg := Config{
			Name: fellows[i].Name, Address: "localhost", Port: 2379, Slow: 100 * time.Millisecond, Queued: 50 * time.Millisecond,
			Spans: 10_000, Beat: 100 * time.Millisecond, Exporter: spans, Metrics: metrics.Trace,
		}
		if change != nil {
			change(&cfg)
		}
		x := NewTracer(cfg)
		x.Settle(Home{
			ID: uint64(i + 1), Trails: trails, Leader: func() uint64 { return leading },
			Members: func() []Fellow { return fellows }, Ask: ms.ask,
		})
		ms.tracers, ms.trails, ms.spans = append(ms.tracers, x), append(ms.trails, trails), append(ms.spans, spans)
		ms.metrics = append(ms.metrics, metrics)
	}
	return ms
}

func (ms *members) ask(ctx context.Context, id uint64, question []byte) ([]byte, error) {
	if id > 3 {
		ms.t.Errorf("member %d, which is etcd, is asked", id)
	}
	if ms.silent[id] {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return ms.tracers[id-1].Answer(question)
}

// run runs all Tracers until work returns and all that waits has been told of.
func (ms *members) run(work func()) {
	var wait sync.WaitGroup
	for _, x := range ms.tracers {
		wait.Go(func() {
			if err := x.Run(context.Background()); !errors.Is(err, mailbox.ErrClosed) {
				ms.t.Errorf("Run ended with %v", err)
			}
		})
	}
	work()
	for _, x := range ms.tracers {
		x.Close()
	}
	wait.Wait()
}

func (ms *members) count(member int, family, label string) float64 {
	families, err := ms.metrics[member-1].Registry().Gather()
	if err != nil {
		ms.t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() != family {
			continue
		}
		for _, m := range f.GetMetric() {
			if label == "" || slices.ContainsFunc(m.GetLabel(), func(l *dto.LabelPair) bool { return l.GetValue() == label }) {
				return m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return -1
}

// sum is that of all series of a family.
func (ms *members) sum(member int, family string) (sum float64) {
	families, err := ms.metrics[member-1].Registry().Gather()
	if err != nil {
		ms.t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == family {
				sum += m.GetCounter().GetValue()
			}
		}
	}
	return sum
}

// write puts the stamps of one entry into the trails of all three, as if it had been sent to the first one, now.
func (ms *members) write(index uint64, took time.Duration) tracing.Trip {
	const us = int64(time.Microsecond)
	now := tracing.Clock()
	st := func(in, out int64) tracing.Stamp {
		return tracing.Stamp{Term: 3, First: index, Last: index, In: now + in*us, Out: now + out*us, Count: 1, Depth: 1}
	}
	end := took.Microseconds()
	for i, trails := range ms.trails {
		away := st(30, 40)
		if i+1 != leading {
			away = st(60, 70)
			away.Peer = leading
		}
		trails.Append.Record(away)
		disk := st(80, 200)
		disk.Write, disk.Sync = 20*time.Microsecond, 50*time.Microsecond
		trails.Persist.Record(disk)
		trails.Commit.Record(st(10, end-60))
		trails.Apply.Record(st(end-50, end-30))
		flush := st(end, end+100)
		flush.First = 1
		trails.Flush.Record(flush)
		watched := st(end-20, end-10)
		watched.First, watched.Last = index+100, index+100
		trails.Watch.Record(watched)
		trails.Sent.Record(watched)
	}
	for _, peer := range []uint64{1, 3} {
		ack := st(10, end-60)
		ack.Peer = peer
		ms.trails[leading-1].Ack.Record(ack)
	}
	return tracing.Trip{
		Method: "/etcdserverpb.KV/Put", Client: "127.0.0.1:5", Arrived: now, Queued: now + 5*us, Taken: now + 10*us,
		Handed: now + 20*us, Done: now + (end-20)*us, Ended: now + end*us, Term: 3, Index: index,
		Revision: int64(index) + 100, Bytes: 77,
	}
}

// tree checks that all spans are one tree with one root, and returns it as lines, the children below their parents.
func (ms *members) tree() string {
	type owned struct {
		tracing.Span
		member int
	}
	ids, children := map[[8]byte]bool{}, map[[8]byte][]owned{}
	for i, k := range ms.spans {
		for _, s := range k.spans {
			if s.Name == spanFlush || s.Name == spanEntry {
				continue // see TestFlushIsLinked
			}
			if ids[s.ID] {
				ms.t.Errorf("two spans with the id of %s", s.Name)
			}
			ids[s.ID] = true
			children[s.Parent] = append(children[s.Parent], owned{s, i + 1})
			if s.Trace != ms.spans[i].spans[0].Trace {
				ms.t.Errorf("%s is of another trace", s.Name)
			}
		}
	}
	for parent, list := range children {
		if parent != [8]byte{} && !ids[parent] {
			ms.t.Errorf("the parent of %s of m%d is not there", list[0].Name, list[0].member)
		}
	}
	var b strings.Builder
	var show func(parent [8]byte, depth int)
	show = func(parent [8]byte, depth int) {
		list := children[parent]
		slices.SortStableFunc(list, func(a, b owned) int { return a.member - b.member })
		for _, s := range list {
			fmt.Fprintf(&b, "%s%s m%d\n", strings.Repeat(" ", depth), s.Name, s.member)
			show(s.ID, depth+1)
		}
	}
	show([8]byte{}, 0)
	return b.String()
}

const wholeWrite = `etcdserverpb.KV/Put m1
 receive m1
 queue m1
 propose m1
 forward m1
 replicate m1
 persist-wait m1
 persist m1
  write m1
  fsync m1
 quorum m1
 commit m1
 apply m1
  watch m1
   sent m1
 reply m1
 replication m1
  leader m2
   replicate m2
   persist-wait m2
   persist m2
    write m2
    fsync m2
   quorum m2
   commit m2
   apply m2
    watch m2
     sent m2
  follower m3
   replicate m3
   persist-wait m3
   persist m3
    write m3
    fsync m3
   quorum m3
   commit m3
   apply m3
    watch m3
     sent m3
`

// A slow write that nobody sampled is told of whole: a record, and one tree of spans of three members.
func TestSlowWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ms := newMembers(t, nil)
		ms.run(func() {
			for range 1000 {
				trip := ms.write(6, time.Millisecond)
				trip.Context = ms.tracers[0].Start("")
				ms.tracers[0].Finish(&trip)
			}
			trip := ms.write(7, 150*time.Millisecond)
			ms.tracers[0].Finish(&trip)
			time.Sleep(time.Second)
		})
		if got, want := ms.tree(), wholeWrite; got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
		records := ms.tracers[0].Slow()
		if len(records) != 1 {
			t.Fatalf("%d records", len(records))
		}
		r := records[0]
		if r.Method != "/etcdserverpb.KV/Put" || r.Member != "m1" || r.Took != 150*time.Millisecond || r.Index != 7 ||
			len(r.Trace) != 32 || r.Blame != blameNetwork && r.Blame != blameFollower || r.Where != "m3" && r.Where != "m1" {
			t.Errorf("record %+v", r)
		}
		if n := ms.count(1, "sluice_slow_requests_total", r.Blame); n != 1 {
			t.Errorf("%g of them are counted under %s", n, r.Blame)
		}
		if all := ms.sum(1, "sluice_slow_request_seconds_total"); math.Abs(all-r.Took.Seconds()) > 1e-6 {
			t.Errorf("the seconds of slow requests are %g, want those of the only one", all)
		}
		if n := ms.count(1, "sluice_trace_kept_total", "slow"); n != 1 {
			t.Errorf("%g slow ones counted", n)
		}
		if n := ms.count(1, "sluice_trace_asked_total", "answered"); n != 3 { // both peers, then who completed the quorum
			t.Errorf("%g answers counted", n)
		}
	})
}

// A sampled write needs no question: the other members have noticed it.
func TestSampledWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ms := newMembers(t, func(c *Config) { c.Samples = 1_000_000 })
		ms.run(func() {
			trip := ms.write(7, time.Millisecond)
			trip.Context = ms.tracers[0].Start("")
			for _, trails := range ms.trails {
				trails.Revisions.Record(7, trip.Revision)
			}
			for _, x := range ms.tracers[1:] {
				x.Noticed(trip.Context.ForPeers(), 3, 7)
			}
			ms.tracers[0].Finish(&trip)
			time.Sleep(time.Second)
		})
		if got, want := ms.tree(), wholeWrite; got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
		if len(ms.tracers[0].Slow()) != 0 {
			t.Error("a record of a quick request")
		}
		if n := ms.count(1, "sluice_trace_asked_total", "answered"); n != 0 {
			t.Errorf("%g questions", n)
		}
	})
}

// The leader's part of a sampled read hangs below the round that it was for.
func TestSampledRead(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ms := newMembers(t, func(c *Config) { c.Samples = 1_000_000 })
		ms.run(func() {
			now := tracing.Clock()
			trip := tracing.Trip{
				Method: "/etcdserverpb.KV/Range", Context: ms.tracers[0].Start(""), Arrived: now, Joined: now + 1, Asked: now + 2,
				Confirmed: now + 10, Published: now + 11, Admitted: now + 12, Read: now + 13, Ended: now + 14, Round: 40, ReadIndex: 7,
			}
			ms.trails[0].Round.Record(tracing.Stamp{First: 40, Last: 40, In: now + 2, Out: now + 10})
			ms.trails[1].Round.Record(tracing.Stamp{First: 40, Last: 40, In: now + 4, Out: now + 8, Peer: 1, Term: 2, Heartbeat: 6})
			ms.trails[0].Heartbeat.Record(tracing.Stamp{Term: 1, First: 6, Last: 6, In: now + 5, Out: now + 6}) // another leader's
			ms.trails[2].Heartbeat.Record(tracing.Stamp{Term: 2, First: 5, Last: 6, In: now + 5, Out: now + 6})
			ms.trails[1].Round.Record(tracing.Stamp{First: 40, Last: 40, In: now + 5, Out: now + 9, Peer: 3})
			ms.tracers[0].Finish(&trip)
			time.Sleep(time.Second)
		})
		const want = "etcdserverpb.KV/Range m1\n receive m1\n barrier m1\n  round m1\n   quorum m2\n    heartbeat m3\n" +
			" catchup m1\n admission m1\n read m1\n reply m1\n"
		if got := ms.tree(); got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
	})
}

// The trace of a revocation tells since when it was due.
func TestRevocation(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ms := newMembers(t, func(c *Config) { c.Samples = 1_000_000 })
		ms.run(func() {
			now := tracing.Clock()
			trip := tracing.Trip{Method: "lease.revoke", Lease: 77, Context: ms.tracers[0].Start(""), Arrived: now, Ended: now + 9}
			ms.trails[0].Expire.Record(tracing.Stamp{First: 77, Last: 77, In: now - 50, Out: now})
			ms.tracers[0].Finish(&trip)
			time.Sleep(time.Second)
		})
		if got := ms.tree(); got != "lease.revoke m1\n handler m1\n expire m1\n" {
			t.Errorf("got\n%s", got)
		}
	})
}

// A client's decision is followed at any ratio, its trace is gone on with, and what it has not sampled is told of
// only when it was slow.
func TestTraceparent(t *testing.T) {
	const trace, span = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
	bubble.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			flags         string
			took          time.Duration
			sampled, told bool
		}{
			{"01", time.Millisecond, true, true},
			{"00", time.Millisecond, false, false},
			{"00", time.Second, false, true},
		} {
			ms := newMembers(t, nil)
			ms.run(func() {
				trip := ms.write(7, c.took)
				trip.Context = ms.tracers[0].Start("00-" + trace + "-" + span + "-" + c.flags)
				if trip.Context.Sampled != c.sampled || !trip.Context.Valid() || trip.Context.TraceID() != trace {
					t.Errorf("%s: %+v", c.flags, trip.Context)
				}
				ms.tracers[0].Finish(&trip)
				time.Sleep(2 * time.Second)
			})
			if told := len(ms.spans[0].spans) > 0; told != c.told {
				t.Fatalf("%s after %v: told of %t", c.flags, c.took, told)
			}
			if !c.told {
				continue
			}
			if root := ms.spans[0].spans[0]; fmt.Sprintf("%x", root.Parent) != span || fmt.Sprintf("%x", root.Trace) != trace {
				t.Errorf("the root is %+v", root)
			}
		}
	})
}

func TestReasons(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const second = int64(time.Second)
		for _, c := range []struct {
			trip tracing.Trip
			want keep
		}{
			{tracing.Trip{Arrived: 1, Ended: 2}, keepNot},
			{tracing.Trip{Arrived: 1, Ended: 1 + second/10}, keepNot},
			{tracing.Trip{Arrived: 1, Ended: 2 + second/10}, keepSlow},
			{tracing.Trip{Arrived: 1, Ended: 2, Code: 14}, keepFailed},
			{tracing.Trip{Arrived: 1, Ended: 2, Code: 3}, keepNot}, // the client's own fault
			{tracing.Trip{Arrived: 1, Ended: 2, Code: 5}, keepNot},
			{tracing.Trip{Arrived: 1, Queued: 2, Taken: 3 + second/20, Ended: 4 + second/20}, keepQueued},
			{tracing.Trip{Arrived: 1, Queued: 2, Taken: 2 + second/20, Ended: 4 + second/20}, keepNot},
		} {
			x := newMembers(t, nil).tracers[0]
			if got := x.why(&c.trip); got != c.want {
				t.Errorf("%+v: %v, want %v", c.trip, got, c.want)
			}
			x.SetSlow(0)
			x.SetQueued(0)
			if got := x.why(&c.trip); got != keepNot && got != keepFailed {
				t.Errorf("%+v with all off: %v", c.trip, got)
			}
		}
	})
}

// What finds no room, or exceeds its budget, is counted and costs nothing more.
func TestDrops(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ms := newMembers(t, func(c *Config) { c.Samples, c.Mailbox, c.Spans = 1_000_000, 2, 10*spansPerRequest })
		x := ms.tracers[0]
		for range 25 {
			x.Finish(&tracing.Trip{Context: x.Start(""), Arrived: tracing.Clock(), Ended: tracing.Clock()})
		}
		ms.spans[0].full = true
		slow := ms.write(7, time.Second)
		for range tailPerSecond + 5 {
			x.Finish(&slow)
		}
		ms.run(func() { time.Sleep(2 * time.Second) })
		for reason, want := range map[string]float64{"budget": 15, "mailbox": 8, "rate": 5, "span_queue": tailPerSecond} {
			if n := ms.count(1, "sluice_trace_dropped_total", reason); n != want {
				t.Errorf("%g dropped for %s, want %g", n, reason, want)
			}
		}
		if len(x.Slow()) != tailPerSecond || len(ms.spans[0].spans) != 2 {
			t.Errorf("%d records and %d spans, want %d and 2", len(x.Slow()), len(ms.spans[0].spans), tailPerSecond)
		}
	})
}

// A member that does not answer costs a second, once, and its part; there are records without any exporter.
func TestSilentMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		core, lines := observer.New(zap.InfoLevel)
		ms := newMembers(t, func(c *Config) { c.Exporter, c.Logger = nil, zap.New(core) })
		ms.silent[3] = true
		ms.run(func() {
			began := time.Now()
			for i := range 30 {
				trip := ms.write(uint64(i+1), 150*time.Millisecond)
				ms.tracers[0].Finish(&trip)
			}
			for len(ms.tracers[0].Slow()) < 30 {
				time.Sleep(10 * time.Millisecond)
			}
			if took := time.Since(began); took > 3*askMax {
				t.Errorf("took %v", took)
			}
		})
		if n := ms.count(1, "sluice_trace_asked_total", "failed"); n < 1 || n > 30 {
			t.Errorf("%g failed questions", n)
		}
		logged := lines.FilterMessage("slow request").All()
		if len(logged) != recordLinesPerSecond {
			t.Fatalf("%d lines", len(logged))
		}
		if f := logged[0].ContextMap(); f["method"] != "/etcdserverpb.KV/Put" || f["blame"] == "" || f["took"] != 150*time.Millisecond {
			t.Errorf("line %v", f)
		}
		if list := ms.tracers[0].Slow(); list[0].Index != 30 || list[29].Index != 1 {
			t.Errorf("not the newest first: %d ... %d", list[0].Index, list[29].Index)
		}
	})
}

// Only the newest records are kept.
func TestRecordsAreBounded(t *testing.T) {
	r := records{log: zap.NewNop(), lines: sampling.NewRate(10, 0)}
	for i := range recordsMax + 50 {
		r.add(0, Record{Index: uint64(i)})
	}
	list := r.newest()
	if len(list) != recordsMax || list[0].Index != recordsMax+49 || list[recordsMax-1].Index != 50 {
		t.Errorf("%d records from %d to %d", len(list), list[0].Index, list[len(list)-1].Index)
	}
	if r.left != recordsMax+40 {
		t.Errorf("%d lines left out", r.left)
	}
}

// A request that is neither sampled nor slow costs no allocation, and a nil Tracer nothing at all.
func TestNothingToTell(t *testing.T) {
	x := NewTracer(Config{Slow: 100 * time.Millisecond, Queued: 50 * time.Millisecond, Exporter: &kept{}, Spans: 1000})
	trip := tracing.Trip{Arrived: 1, Queued: 2, Taken: 3, Ended: 4}
	for _, x := range []*Tracer{x, nil} {
		if n := testing.AllocsPerRun(100, func() {
			trip.Context = x.Start("")
			x.Finish(&trip)
			x.Noticed(trip.Context, 1, 1)
		}); n != 0 {
			t.Errorf("%g allocations", n)
		}
	}
}

// A process notices its pauses, when they are over, and remembers the newest.
func TestPulse(t *testing.T) {
	var p pulse
	if _, felt := p.since(0); felt {
		t.Error("a pulse that nobody feels")
	}
	const ms = int64(time.Millisecond)
	for i := range int64(40) {
		want := time.Duration(0)
		if i > 0 {
			want = 940 * time.Millisecond
		}
		if paused := p.beat(i * 1000 * ms); paused != want {
			t.Errorf("beat %d tells of %v, want %v", i, paused, want)
		}
		if paused := p.beat(i*1000*ms + 60*ms); paused != 0 {
			t.Errorf("a beat in time tells of %v", paused)
		}
	}
	pauses, felt := p.since(38_000 * ms)
	if !felt || len(pauses) != 1 || pauses[0].In != 38_060*ms || pauses[0].Out != 39_000*ms {
		t.Errorf("%v %t", pauses, felt)
	}
	if all, _ := p.since(0); len(all) != pausesMax {
		t.Errorf("%d pauses are remembered", len(all))
	}
	s := Story{Pauses: pauses}
	if got := s.paused(38_500*ms, 38_700*ms); got != 200*ms {
		t.Errorf("paused %d", got)
	}
}

// The share of sampled requests is the ratio, and settings can be read back.
func TestRatio(t *testing.T) {
	x := NewTracer(Config{Exporter: &kept{}, Spans: math.MaxInt, Samples: 250_000, Slow: time.Second})
	n := 0
	for range 20_000 {
		if c := x.Start(""); c.Sampled {
			n++
			if !c.Valid() {
				t.Fatalf("context %+v", c)
			}
		}
	}
	if n < 4500 || n > 5500 {
		t.Errorf("%d of 20000 sampled at a quarter", n)
	}
	if slow, queued, samples, spans := x.Settings(); slow != time.Second || queued != 0 || samples != 250_000 || spans != math.MaxInt {
		t.Errorf("settings %v %v %d %d", slow, queued, samples, spans)
	}
}

// What costs more than a second's worth gets through as rarely as its rate says, not never.
func TestPace(t *testing.T) {
	for _, c := range []struct{ rate, cost, want int64 }{{10, 20, 30}, {20, 20, 60}, {100, 20, 300}, {19, 20, 57}, {0, 20, 0}} {
		p, passed := sampling.NewRate(c.rate, 0), int64(0)
		for now := int64(0); now < int64(time.Minute); now += int64(10 * time.Millisecond) {
			if p.Take(now, c.cost) {
				passed++
			}
		}
		if passed < c.want-1 || passed > c.want+int64(1)+c.rate/c.cost {
			t.Errorf("at %d a second %d of %d pass in a minute, want %d", c.rate, passed, c.cost, c.want)
		}
	}
}

// What other members send is bounded and checked.
func TestKeepRefuses(t *testing.T) {
	x := newMembers(t, nil).tracers[0]
	many := `{"v":1,"compact":1,"ask":[` + strings.TrimSuffix(strings.Repeat(`{},`, questionsMax+1), ",") + `]}`
	for _, body := range []string{
		"", "{", `{"v":2,"compact":1,"ask":[]}`, `{"v":1,"ask":[]}`,
		`{"v":1,"compact":1,"ask":[{"c":"AAAA"}]}`, `{"v":1,"compact":1,"ask":[{"i":-1}]}`, many,
		strings.Repeat(" ", keepBytesMax+1),
	} {
		if _, err := x.Answer([]byte(body)); !errors.Is(err, ErrKeep) {
			t.Errorf("%.40s: %v", body, err)
		}
	}
	full := `{"v":1,"compact":1,"ask":[` + strings.TrimSuffix(strings.Repeat(`{},`, 1), ",") + `]}`
	busy := false
	for range 10 * queriesPerSecond {
		_, err := x.Answer([]byte(full))
		busy = busy || errors.Is(err, ErrBusy)
	}
	if !busy {
		t.Error("answers any number of questions")
	}
	if _, err := decodeAnswers([]byte(`{"v":1,"told":[{}]}`), 1); !errors.Is(err, ErrKeep) {
		t.Errorf("a response in JSON: %v", err)
	}
	if _, err := decodeAnswers(encodeCompact(&wireAnswers{List: make([]wireStory, 1)}), 2); !errors.Is(err, ErrKeep) {
		t.Errorf("one answer to two questions: %v", err)
	}
}

func FuzzKeep(f *testing.F) {
	f.Add([]byte(`{"v":1,"compact":1,"from":2,"ask":[{"c":"AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGAE=","t":3,"i":7,"r":1,"rev":9}]}`))
	f.Add(encodeCompact(&wireAnswers{List: randomResponse(1).List[:1]}))
	f.Fuzz(func(t *testing.T, body []byte) {
		if _, list, err := decodeQuestions(body); err == nil && len(list) > questionsMax {
			t.Errorf("%d questions", len(list))
		}
		answers, err := decodeAnswers(body, 1)
		if err != nil {
			return
		}
		trip := put(9, 10)
		e := evidence{trip: &trip, own: Story{Append: from(2, 3, 4)}, others: []Story{answers.List[0].story()}, self: 1, leader: 2}
		e.verdict(way(&trip, &e.own))
	})
}

// A flush is one trace of its own, however many requests it has; they link to it, and it links to each.
func TestFlushIsLinked(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ms := newMembers(t, func(c *Config) { c.Samples = 1_000_000 })
		ms.run(func() {
			now := tracing.Clock()
			ms.trails[0].Apply.Record(tracing.Stamp{First: 1, Last: 3, In: now + 5, Out: now + 6})
			ms.trails[0].Flush.Record(tracing.Stamp{First: 1, Last: 2, In: now + 50, Out: now + 60})
			ms.trails[0].Flush.Record(tracing.Stamp{First: 1, Last: 3, In: now + 70, Out: now + 80})
			for _, index := range []uint64{1, 3, 2} {
				ms.tracers[0].Finish(&tracing.Trip{Method: "put", Context: ms.tracers[0].Start(""), Arrived: now, Ended: now + 9, Index: index})
			}
			time.Sleep(time.Second)
		})
		named := map[string][]tracing.Span{}
		for _, s := range ms.spans[0].spans {
			named[s.Name] = append(named[s.Name], s)
		}
		if len(named[spanFlush]) != 2 || len(named[spanEntry]) != 3 {
			t.Fatalf("%d flushes with %d entries, want 2 with 3", len(named[spanFlush]), len(named[spanEntry]))
		}
		links := func(from, to tracing.Span) bool { return from.Link.Trace == to.Trace && from.Link.Span == to.ID }
		for i, entry := range named[spanEntry] {
			put, flush := named["put"][i], named[spanFlush][i%2]
			if flush.Trace == put.Trace || entry.Trace != flush.Trace || entry.Parent != flush.ID ||
				put.Link != nil || !links(named[partHandler][i], flush) || !links(entry, put) {
				t.Errorf("request %+v\nflush %+v\nentry %+v", put, flush, entry)
			}
		}
	})
}
