package metrics

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	dto "github.com/prometheus/client_model/go"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// codeCount is the number of status codes that gRPC defines.
const codeCount = int(codes.Unauthenticated) + 1

// callsByCode counts the finished calls of one method by status code.
type callsByCode struct {
	created time.Time
	counts  [codeCount]atomic.Uint64
}

// rpcLabels identifies a method.
type rpcLabels struct{ kind, service, method string }

// handledCalls exports grpc_server_handled_total. It has a series for every method and status code, nearly all of them
// 0. A CounterVec would keep about 700 bytes for each, a sixth of an idle member's heap.
type handledCalls struct {
	mu      sync.Mutex // guards methods
	methods map[rpcLabels]*callsByCode
}

var handledTotal = newFamily(dto.MetricType_COUNTER, "grpc_server_handled_total",
	"Total number of RPCs completed on the server, regardless of success or failure.",
	"grpc_type", "grpc_service", "grpc_method", "grpc_code")

func newHandledCalls(b builder) *handledCalls {
	h := &handledCalls{methods: map[rpcLabels]*callsByCode{}}
	b.registry.addSource(h.collect, handledTotal)
	return h
}

// of returns a method's counters, and exports them from then on.
func (h *handledCalls) of(l rpcLabels) *callsByCode {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.methods[l] == nil {
		h.methods[l] = &callsByCode{created: time.Now()}
	}
	return h.methods[l]
}

// handledSeries holds all parts of one series, so that a scrape can allocate them together.
type handledSeries struct {
	metric  dto.Metric
	counter dto.Counter
	value   float64
	labels  [4]*dto.LabelPair
}

// collect adds the series in the order of their labels, which spares Gather most of its sorting.
func (h *handledCalls) collect(out scrape) {
	h.mu.Lock()
	methods := maps.Clone(h.methods)
	h.mu.Unlock()
	if len(methods) == 0 {
		return
	}
	names := slices.SortedFunc(maps.Keys(methods), func(a, b rpcLabels) int {
		return cmp.Or(cmp.Compare(a.method, b.method), cmp.Compare(a.service, b.service), cmp.Compare(a.kind, b.kind))
	})
	var statuses [codeCount]codes.Code
	var statusLabels [codeCount]*dto.LabelPair
	for i := range codeCount {
		statuses[i], statusLabels[i] = codes.Code(i), label("grpc_code", codes.Code(i).String())
	}
	slices.SortFunc(statuses[:], func(a, b codes.Code) int { return cmp.Compare(a.String(), b.String()) })

	series := make([]*dto.Metric, codeCount*len(names))
	parts := make([]handledSeries, len(series))
	for i, l := range names {
		calls := methods[l]
		created := timestamppb.New(calls.created)
		method, service, kind := label("grpc_method", l.method), label("grpc_service", l.service), label("grpc_type", l.kind)
		for rank, code := range statuses {
			at := rank*len(names) + i
			s := &parts[at]
			s.value, s.labels = float64(calls.counts[code].Load()), [...]*dto.LabelPair{statusLabels[code], method, service, kind}
			s.counter.Value, s.counter.CreatedTimestamp = &s.value, created
			s.metric.Label, s.metric.Counter = s.labels[:], &s.counter
			series[at] = &s.metric
		}
	}
	out[handledTotal] = series
}
