package tracing

import (
	"github.com/prometheus/client_golang/prometheus"

	"sluice/tracing/metrics"
)

// These types are defined and documented in package metrics.
type (
	BatchHistogram   = metrics.BatchHistogram
	Counter          = metrics.Counter
	Durations        = metrics.Durations
	DurationsReading = metrics.DurationsReading
	Gauge            = metrics.Gauge
	Live             = metrics.Live
	Metrics          = metrics.Metrics
	NamedTurns       = metrics.NamedTurns
	Observer         = metrics.Observer
	Own              = metrics.Own
	PeerMetrics      = metrics.PeerMetrics
	RPC              = metrics.RPC
	Reading          = metrics.Reading
	RequestReading   = metrics.RequestReading
	Stage            = metrics.Stage
	TraceMetrics     = metrics.TraceMetrics
	Turns            = metrics.Turns
)

// Buckets is [metrics.Buckets].
const Buckets = metrics.Buckets

// NewMetrics calls [metrics.New].
func NewMetrics(extensive bool) *Metrics { return metrics.New(extensive) }

// NewPeerMetrics calls [metrics.NewPeerMetrics].
func NewPeerMetrics() *PeerMetrics { return metrics.NewPeerMetrics() }

// NewStage calls [metrics.NewStage].
func NewStage(name string, trail *Trail) *Stage { return metrics.NewStage(name, trail) }

// Value calls [metrics.Value].
func Value(m prometheus.Metric) float64 { return metrics.Value(m) }

// Nop is an Observer, Counter and Gauge that discards, for tests and parts without a registry.
var Nop nop

type nop struct{}

func (nop) Observe(float64) {}
func (nop) Add(float64)     {}
func (nop) Set(float64)     {}
