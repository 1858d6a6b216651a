package metrics

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"sluice/mailbox"
)

// gathered replays a series of a source to the library's registry.
type gathered struct {
	desc   *prometheus.Desc
	series *dto.Metric
}

func (g gathered) Desc() *prometheus.Desc { return g.desc }

func (g gathered) Write(out *dto.Metric) error {
	proto.Merge(out, g.series)
	return nil
}

// replay is a Collector of families that have already been gathered.
type replay struct {
	registered *Registry
	descs      map[string]*prometheus.Desc
	families   []*dto.MetricFamily
}

func (r replay) Describe(out chan<- *prometheus.Desc) { r.registered.Describe(out) }

func (r replay) Collect(out chan<- prometheus.Metric) {
	for _, f := range r.families {
		for _, series := range slices.Backward(f.GetMetric()) {
			out <- gathered{r.descs[f.GetName()], series}
		}
	}
}

type fixedMailbox struct {
	mailbox.Metered
	stats mailbox.Stats
}

func named(name string) fixedMailbox { return fixedMailbox{stats: mailbox.Stats{Name: name}} }

func (b fixedMailbox) Stats() mailbox.Stats { return b.stats }

func withMailboxes(boxes ...mailbox.Metered) *Metrics {
	m, stage := New(false), NewStage("persist")
	stage.Record(Batch{Count: 100_000, Service: time.Second, Write: time.Millisecond, Sync: time.Millisecond})
	m.SetFlow(func() []mailbox.Metered { return boxes }, []*Stage{stage, NewStage("apply")})
	return m
}

func gatherFamily(t *testing.T, m *Metrics, name string) *dto.MetricFamily {
	t.Helper()
	families, err := m.Registry().Gather()
	i := slices.IndexFunc(families, func(f *dto.MetricFamily) bool { return f.GetName() == name })
	if err != nil || i < 0 {
		t.Fatalf("%s is missing: %v", name, err)
	}
	return families[i]
}

// Sources bypass the library's checks at a scrape, so this test applies them.
func TestSourcesPassThePedanticChecksAndHaveTheLibrarysOrder(t *testing.T) {
	m := withMailboxes(named("b"), named("a"))
	m.AddMailbox(named("c"))
	m.SetMailboxSettings(func(string) []Setting { return []Setting{{Name: "y"}, {Name: "x"}} })
	m.AddGate("gate", func() mailbox.GateStats { return mailbox.GateStats{} })
	m.RPC("bidi_stream", "Watch", "Watch").Handled(codes.Canceled)
	m.RPC("unary", "Lease", "Put").Took.Add(time.Second)
	m.RPC("unary", "KV", "Put").Took.Add(time.Second)

	added, r := scrape{}, replay{registered: m.Registry(), descs: map[string]*prometheus.Desc{}}
	for _, source := range m.Registry().sources {
		source(added)
	}
	for f := range added {
		r.descs[f.name] = prometheus.NewDesc(f.name, f.help, f.labels, nil)
	}
	all, err := m.Registry().Gather()
	if err != nil {
		t.Fatal(err)
	}
	r.families = slices.DeleteFunc(all, func(f *dto.MetricFamily) bool { return r.descs[f.GetName()] == nil })
	pedantic := prometheus.NewPedanticRegistry()
	pedantic.MustRegister(r)
	want, err := pedantic.Gather()
	if err != nil || len(want) != len(added) || len(r.families) != len(added) {
		t.Fatalf("%d families were added, %d gathered and %d passed: %v", len(added), len(r.families), len(want), err)
	}
	for i, got := range r.families {
		if !proto.Equal(got, want[i]) {
			t.Errorf("got %v, want %v", got, want[i])
		}
	}
}

func TestDuplicateSeriesAreAnError(t *testing.T) {
	m := withMailboxes(named("a"), named("b"), named("a"))
	if _, err := m.Registry().Gather(); err == nil {
		t.Error("two mailboxes of one name were accepted")
	}
}

func TestNameOfASourceIsReserved(t *testing.T) {
	other := prometheus.NewGauge(prometheus.GaugeOpts{Name: gateWaiting.name, Help: "Another."})
	if err := New(false).Registry().Register(other); err == nil {
		t.Error("the name was registered twice")
	}
}

func TestOmittedBucketsCountInTheNextOne(t *testing.T) {
	box := named("a")
	for i := range box.stats.WaitBuckets {
		box.stats.WaitBuckets[i] = 1
	}
	h := gatherFamily(t, withMailboxes(box), mailboxWait.name).GetMetric()[0].GetHistogram()
	if len(h.GetBucket()) != 12 || h.GetSampleCount() != mailbox.WaitBuckets {
		t.Fatalf("got %v, want 12 buckets and %d waits", h, mailbox.WaitBuckets)
	}
	for _, b := range h.GetBucket() {
		if want := math.Round(math.Log2(b.GetUpperBound()*1e6)) + 1; float64(b.GetCumulativeCount()) != want {
			t.Errorf("%d waits up to %g s, want %g", b.GetCumulativeCount(), b.GetUpperBound(), want)
		}
	}
}

func TestDurationAboveAllBoundsKeepsItsExemplar(t *testing.T) {
	m := New(false)
	m.Own.RaftQuorum.Add(time.Hour)
	m.Own.RaftQuorum.Show(time.Hour, "trace", time.Unix(1000, 0))
	buckets := gatherFamily(t, m, "sluice_raft_quorum_seconds").GetMetric()[0].GetHistogram().GetBucket()
	last := buckets[len(buckets)-1]
	if !math.IsInf(last.GetUpperBound(), 1) || last.GetCumulativeCount() != 1 || last.GetExemplar().GetValue() != 3600 {
		t.Errorf("the last bucket is %v", last)
	}
}
