package tracer

import (
	"bytes"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"google.golang.org/protobuf/encoding/protodelim"

	"sluice/mailbox"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

// An exemplar stands in the bucket that counts its request, in the protobuf exposition only: the text is that of
// version 0.0.4, which has none.
func TestExemplarsAreInProtobufOnly(t *testing.T) {
	m := metrics.New(false)
	const trace = "0af7651916cd43dd8448eb211c80319c"
	took := 3 * time.Millisecond
	m.Own.RaftQuorum.Add(took)
	m.Own.RaftQuorum.Show(took, trace, time.Unix(1000, 0))
	handler := promhttp.HandlerFor(m.Registry(), promhttp.HandlerOpts{})
	scrape := func(accept string) *httptest.ResponseRecorder {
		r := httptest.NewRequest("GET", "/metrics", nil)
		r.Header.Set("Accept", accept)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		return w
	}
	for _, accept := range []string{"", "application/openmetrics-text; version=1.0.0", "text/plain"} {
		w := scrape(accept)
		if strings.Contains(w.Body.String(), trace) {
			t.Errorf("Accept %q: the text has an exemplar", accept)
		}
		if kind := w.Header().Get("Content-Type"); !strings.HasPrefix(kind, "text/plain; version=0.0.4") {
			t.Errorf("Accept %q: answered as %q", accept, kind)
		}
	}
	w := scrape("application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited")
	body := bytes.NewReader(w.Body.Bytes())
	found := 0
	for body.Len() > 0 {
		var family dto.MetricFamily
		if err := (protodelim.UnmarshalOptions{MaxSize: -1}).UnmarshalFrom(body, &family); err != nil {
			t.Fatal(err)
		}
		for _, metric := range family.GetMetric() {
			for _, b := range metric.GetHistogram().GetBucket() {
				e := b.GetExemplar()
				if e == nil {
					continue
				}
				found++
				if family.GetName() != "sluice_raft_quorum_seconds" || e.GetLabel()[0].GetValue() != trace ||
					e.GetValue() != took.Seconds() || e.GetValue() > b.GetUpperBound() || e.GetValue() < b.GetUpperBound()/2 {
					t.Errorf("%s, bucket up to %g: %v", family.GetName(), b.GetUpperBound(), e)
				}
			}
		}
	}
	if found != 1 {
		t.Errorf("%d exemplars, want 1", found)
	}
}

// What a stage with a disk has written and synced stands apart; other stages have no such series.
func TestDiskTimesStandApart(t *testing.T) {
	persist, apply := tracing.NewStage("persist", nil), tracing.NewStage("apply", nil)
	persist.Record(tracing.Stamp{In: 0, Out: int64(5 * time.Millisecond), Write: time.Millisecond, Sync: 3 * time.Millisecond})
	apply.Record(tracing.Stamp{In: 0, Out: int64(5 * time.Millisecond)})
	m := metrics.New(false)
	m.SetFlow(func() []mailbox.Metered { return nil }, []*metrics.Stage{persist.Meter(), apply.Meter()})
	families := gather(t, m)
	for name, want := range map[string]float64{"sluice_stage_fsync_seconds": 0.003, "sluice_stage_write_seconds": 0.001} {
		list := families[name].GetMetric()
		if len(list) != 1 || list[0].GetLabel()[0].GetValue() != "persist" || list[0].GetHistogram().GetSampleSum() != want {
			t.Errorf("%s: %v, want %g of persist alone", name, list, want)
		}
	}
}

// A traced request leads to its trace from the buckets that it lies in, and from no others.
func TestTracedRequestIsShown(t *testing.T) {
	m := metrics.New(false)
	persist := tracing.NewStage("persist", nil)
	m.SetFlow(func() []mailbox.Metered { return nil }, []*metrics.Stage{persist.Meter()})
	m.RPC("unary", "etcdserverpb.KV", "Put").Took.Add(9 * time.Millisecond)
	m.RPC("unary", "etcdserverpb.KV", "Range").Took.Add(9 * time.Millisecond)
	persist.Record(tracing.Stamp{Out: int64(7 * time.Millisecond), Sync: 6 * time.Millisecond})
	trip := &tracing.Trip{Method: "/etcdserverpb.KV/Put", Arrived: 0, Ended: int64(9 * time.Millisecond), Context: tracing.NewTrace(1)}
	addExemplars(m.Trace, trip, []piece{
		{name: "fsync", from: 0, to: int64(6 * time.Millisecond)},
		{name: "quorum", from: 0, to: int64(2 * time.Millisecond)}, // measured on another member
	}, 0)
	shown := map[string]int{}
	for name, family := range gather(t, m) {
		for _, metric := range family.GetMetric() {
			for _, b := range metric.GetHistogram().GetBucket() {
				if e := b.GetExemplar(); e != nil {
					shown[name]++
					if e.GetLabel()[0].GetValue() != trip.Context.TraceID() {
						t.Errorf("%s leads to %v", name, e)
					}
				}
			}
		}
	}
	if len(shown) != 2 || shown["sluice_request_seconds"] != 1 || shown["sluice_stage_fsync_seconds"] != 1 {
		t.Errorf("exemplars: %v", shown)
	}
}
