package collector

import (
	"strings"
	"testing"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

func TestOnlyATraceWithEveryMembersPartIsWhole(t *testing.T) {
	for spans, want := range map[string]float64{
		"etcdserverpb.KV/Put persist persist persist follower":  1,
		"etcdserverpb.KV/Put persist persist persist follower!": 0,
		"etcdserverpb.KV/Put persist persist quorum quorum":     0,
		"persist persist persist":                               0,
		"etcdserverpb.KV/Range quorum heartbeat heartbeat":      1,
		"etcdserverpb.KV/Range leader":                          1,
		"etcdserverpb.KV/Range quorum heartbeat":                0,
	} {
		c := &Collector{traces: map[[16]byte]traceCount{}}
		for word := range strings.FieldsSeq(spans) {
			name, unfinished := strings.CutSuffix(word, "!")
			span := &tracepb.Span{TraceId: []byte("0123456789abcdef"), Name: name}
			if unfinished {
				span.Attributes = []*commonpb.KeyValue{{Key: "sluice.unfinished"}}
			}
			data, err := proto.Marshal(span)
			if err != nil {
				t.Fatal(err)
			}
			c.count(data)
		}
		if whole, _, _ := c.Totals(3); whole != want {
			t.Errorf("%s: %g whole traces", spans, whole)
		}
	}
}
