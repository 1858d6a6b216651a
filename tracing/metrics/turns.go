package metrics

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// Turns is the backlog of a fair queue.
type Turns struct {
	Waiting int64 // requests
	Bytes   int64 // size of the requests, or of their expected responses
	Clients int64 // clients with queued requests
}

// NamedTurns is a reading of one fair queue.
type NamedTurns struct {
	Name string
	Turns
}

// turnsFlow collects the backlogs of the fair queues at each scrape.
type turnsFlow struct {
	mu    sync.Mutex // guards below: AddTurns, scrapes and the page
	names []string
	reads []func() Turns
}

// AddTurns registers a fair queue under sluice_turns_*, replacing any of the same name. read must be safe for
// concurrent use.
func (m *Metrics) AddTurns(name string, read func() Turns) {
	f := &m.turns
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.names {
		if f.names[i] == name {
			f.reads[i] = read
			return
		}
	}
	f.names, f.reads = append(f.names, name), append(f.reads, read)
}

// Turns reads all queues registered by AddTurns.
func (m *Metrics) Turns() []NamedTurns { return m.turns.read() }

func (f *turnsFlow) read() []NamedTurns {
	f.mu.Lock()
	defer f.mu.Unlock()
	list := make([]NamedTurns, 0, len(f.names))
	for i, name := range f.names {
		list = append(list, NamedTurns{name, f.reads[i]()})
	}
	return list
}

var (
	turnsWaiting = prometheus.NewDesc("sluice_turns_waiting",
		"Requests waiting in a fair queue.", []string{"turns"}, nil)
	turnsBytes = prometheus.NewDesc("sluice_turns_bytes",
		"Bytes of queued requests; for read-budget, of their expected responses.", []string{"turns"}, nil)
	turnsClients = prometheus.NewDesc("sluice_turns_clients",
		"Clients with requests waiting in a fair queue.", []string{"turns"}, nil)
)

// Describe implements prometheus.Collector.
func (f *turnsFlow) Describe(out chan<- *prometheus.Desc) {
	out <- turnsWaiting
	out <- turnsBytes
	out <- turnsClients
}

// Collect implements prometheus.Collector.
func (f *turnsFlow) Collect(out chan<- prometheus.Metric) {
	for _, t := range f.read() {
		out <- prometheus.MustNewConstMetric(turnsWaiting, prometheus.GaugeValue, float64(t.Waiting), t.Name)
		out <- prometheus.MustNewConstMetric(turnsBytes, prometheus.GaugeValue, float64(t.Bytes), t.Name)
		out <- prometheus.MustNewConstMetric(turnsClients, prometheus.GaugeValue, float64(t.Clients), t.Name)
	}
}
