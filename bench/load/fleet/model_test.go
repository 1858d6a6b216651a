package fleet

import (
	"bytes"
	"compress/flate"
	"math"
	"testing"
	"time"
)

func near(t *testing.T, name string, got, want float64) {
	t.Helper()
	if math.Abs(got-want) > 0.01*want {
		t.Errorf("%s is %g, want %g", name, got, want)
	}
}

func TestModelOfFiveThousandNodes(t *testing.T) {
	m := ForNodes(5000)
	steady, burst := m.load(steadyPace), m.load(burstPace)
	near(t, "writes per second", steady.writes, 500+16.7+300)
	near(t, "gets per second", steady.gets, steady.writes/5)
	near(t, "bytes per second", steady.bytes, 2.24e6)
	near(t, "writes per second in a burst", burst.writes, 500+16.7+1500)
	near(t, "gets per second in a burst", burst.gets, burst.writes/5)
	near(t, "live bytes", m.liveBytes(), 1.82e9)
	near(t, "pods", float64(m.Objects[Pods]), 150_000)
	near(t, "other objects", float64(m.Objects[ReplicaSets]+m.Objects[ConfigMaps]+m.Objects[Secrets]), 100_000)
	near(t, "writes per second of a tenth of the nodes", ForNodes(500).load(steadyPace).writes, steady.writes/10)
}

func TestQuotaFitsTheNodes(t *testing.T) {
	o := Options{Period: Period, Phases: PhaseNames(), Compact: true}
	if got := o.quota(10); got != quotaMin {
		t.Errorf("the quota of a small cluster is %d, want etcd's default", got)
	}
	m := ForNodes(20_000)
	history := 300*m.load(steadyPace).bytes + 120*m.load(burstPace).bytes
	if got := float64(o.quota(m.Nodes)); got < 2*(m.liveBytes()+history) {
		t.Errorf("a quota of %g bytes is too small for the objects and their history", got)
	}
}

func TestScheduleKeepsTheRateAndGivesEachPodAWholeLife(t *testing.T) {
	m := ForNodes(1000)
	s := schedule{Stream: m.Streams[2], objects: m.Objects[Pods]}
	writes := map[int]int{}
	for s.due < 100*time.Second {
		writes[s.next(&record{}).object]++
	}
	near(t, "pod writes in 100 s", float64(s.sent), 100*4*podWrites)
	whole := 0
	for _, n := range writes {
		if n > podWrites {
			t.Fatalf("a pod got %d writes", n)
		} else if n == podWrites {
			whole++
		}
	}
	if whole < 360 { // the others were in progress at the start or at the end
		t.Errorf("%d of 400 pods got all their writes", whole)
	}
	for s.due < 110*time.Second {
		s.next(&record{Phase: Phase{pace: burstPace}})
	}
	near(t, "pod writes after 10 s of a burst", float64(s.sent), (100+10*burstFactor)*4*podWrites)
}

func TestValuesHaveTheModelsSizeAndResembleObjects(t *testing.T) {
	values, want := newCorpus(), stamp{due: time.Hour, phase: 3}
	for r := range resourceCount {
		sum := 0
		for n := range 5000 {
			sum += len(values.appendValue(nil, r, n, want))
		}
		near(t, "the mean size of "+r.String(), float64(sum)/5000, float64(r.valueBytes()))
	}
	value := values.appendValue(nil, Pods, 1, want)
	if got := parseStamp((*[headerBytes]byte)(value)); got != want {
		t.Errorf("the stamp is %v, want %v", got, want)
	}
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.DefaultCompression) // the level is valid
	if _, err := w.Write(value); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	if ratio := float64(len(value)) / float64(packed.Len()); ratio < 2 || ratio > 10 {
		t.Errorf("a pod compresses by a factor of %.1f: it is either noise or padding", ratio)
	}
}
