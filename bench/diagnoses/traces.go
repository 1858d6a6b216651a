package diagnoses

import (
	"bytes"
	"fmt"

	otlp "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/protobuf/proto"

	"sluice/tests/testkit/traces"
)

// decodeTraces returns the traces in a collector's exports, by ID.
func decodeTraces(exports [][]byte) (map[string]traces.Trace, error) {
	all := map[string]traces.Trace{}
	for _, encoded := range exports {
		var export otlp.ExportTraceServiceRequest
		if err := proto.Unmarshal(encoded, &export); err != nil {
			return nil, fmt.Errorf("decode the traces: %w", err)
		}
		for _, resource := range export.ResourceSpans {
			member := attributes(resource.Resource.Attributes)["service.name"]
			for _, scope := range resource.ScopeSpans {
				for _, s := range scope.Spans {
					all[string(s.TraceId)] = append(all[string(s.TraceId)], traces.Span{
						ID: string(s.SpanId), Parent: string(s.ParentSpanId), Name: s.Name, Member: member,
						Start: int64(s.StartTimeUnixNano), End: int64(s.EndTimeUnixNano), Attributes: attributes(s.Attributes),
						Follows: len(s.Links) > 0 && bytes.Equal(s.Links[0].SpanId, s.ParentSpanId),
					})
				}
			}
		}
	}
	return all, nil
}

func attributes(list []*commonpb.KeyValue) map[string]string {
	texts := map[string]string{}
	for _, a := range list {
		texts[a.Key] = a.Value.GetStringValue()
	}
	return texts
}
