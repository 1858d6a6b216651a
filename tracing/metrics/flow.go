package metrics

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/mailbox"
)

// flow collects the meters of the pipeline itself: its mailboxes and stages, read at the scrape, so that the
// stages pay nothing for it.
type flow struct {
	parts atomic.Pointer[flowParts] // written by SetFlow; read at a scrape

	settings atomic.Pointer[func(string) []Setting] // written by SetMailboxSettings; read at a scrape

	mu     sync.Mutex // guards others: AddMailbox writes, scrapes read
	others map[string]mailbox.Metered
}

// AddMailbox registers a mailbox outside the request pipeline under sluice_mailbox_*, replacing any of the same name.
// No request waits for it, so it has no wait histogram and Flow does not return it.
func (m *Metrics) AddMailbox(box mailbox.Metered) {
	f := &m.flow
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.others == nil {
		f.others = make(map[string]mailbox.Metered)
	}
	f.others[box.Stats().Name] = box
}

func (f *flow) otherMailboxes() []mailbox.Metered {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Values(f.others))
}

// Setting is the current value of a numeric setting.
type Setting struct {
	Name  string
	Value int64
	Text  string // as sluice tune prints it
}

// SetMailboxSettings registers the source of sluice_mailbox_setting. of must be safe for concurrent use.
func (m *Metrics) SetMailboxSettings(of func(mailbox string) []Setting) { m.flow.settings.Store(&of) }

// MailboxSettings returns the settings that size a mailbox. A mailbox of fixed size has none.
func (m *Metrics) MailboxSettings(mailbox string) []Setting { return m.flow.settingsOf(mailbox) }

func (f *flow) settingsOf(mailbox string) []Setting {
	if of := f.settings.Load(); of != nil {
		return (*of)(mailbox)
	}
	return nil
}

type flowParts struct {
	mailboxes func() []mailbox.Metered
	stages    []*Stage
	parts     map[string]*Durations // stage histograms by span name
}

// SetFlow registers the sources of sluice_mailbox_* and sluice_stage_*. Names must be unique within each list.
// mailboxes is called at every scrape, from any goroutine, because peer mailboxes come and go.
func (m *Metrics) SetFlow(mailboxes func() []mailbox.Metered, stages []*Stage) {
	p := &flowParts{mailboxes, stages, make(map[string]*Durations)}
	for _, s := range stages {
		switch s.name {
		case "apply":
			p.parts["apply"] = &s.service
		case "persist":
			p.parts["fsync"], p.parts["write"] = &s.sync, &s.write
		}
	}
	m.flow.parts.Store(p)
}

type flowFamily struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(mailbox.Stats) float64
}

func mailboxFamilies() []flowFamily {
	family := func(name, help string, kind prometheus.ValueType, value func(mailbox.Stats) float64) flowFamily {
		return flowFamily{prometheus.NewDesc("sluice_mailbox_"+name, help, []string{"mailbox"}, nil), kind, value}
	}
	count := func(v uint64) float64 { return float64(v) }
	const level, counter = prometheus.GaugeValue, prometheus.CounterValue
	return []flowFamily{
		family("depth", "Messages queued.", level,
			func(s mailbox.Stats) float64 { return float64(s.Depth) }),
		family("bytes", "Bytes queued.", level,
			func(s mailbox.Stats) float64 { return float64(s.Bytes) }),
		family("capacity", "Maximum number of queued messages.", level,
			func(s mailbox.Stats) float64 { return float64(s.Capacity) }),
		family("high_water", "Largest depth seen since the meter was last reset.", level,
			func(s mailbox.Stats) float64 { return float64(s.HighWater) }),
		family("enqueued_total", "Messages accepted.", counter,
			func(s mailbox.Stats) float64 { return count(s.Enqueued) }),
		family("received_total", "Messages handed to the receiver.", counter,
			func(s mailbox.Stats) float64 { return count(s.Received) }),
		family("batches_total", "Batches handed to the receiver.", counter,
			func(s mailbox.Stats) float64 { return count(s.Batches) }),
		family("rejected_total", "Messages refused or dropped because the mailbox was full.", counter,
			func(s mailbox.Stats) float64 { return count(s.Rejected - s.Replaced) }),
		family("replaced_total", "Ticks and wake-ups superseded by a newer one.", counter,
			func(s mailbox.Stats) float64 { return count(s.Replaced) }),
		family("blocked_sends_total", "Sends that had to wait for room.", counter,
			func(s mailbox.Stats) float64 { return count(s.Waited) }),
	}
}

var (
	families    = mailboxFamilies() // never changes
	mailboxWait = prometheus.NewDesc("sluice_mailbox_wait_seconds",
		"Time that received messages waited in the mailbox, unless nothing was waiting for them.",
		[]string{"mailbox"}, nil)
	mailboxSetting = prometheus.NewDesc("sluice_mailbox_setting",
		"Value of each setting that sizes the mailbox.", []string{"mailbox", "setting"}, nil)
	stageService = prometheus.NewDesc("sluice_stage_service_seconds",
		"Time that a stage worked on a batch.", []string{"stage"}, nil)
	stageBatch = prometheus.NewDesc("sluice_stage_batch_size",
		"Requests or entries in a batch.", []string{"stage"}, nil)
	stageBytes = prometheus.NewDesc("sluice_stage_bytes_total",
		"Bytes that a stage worked on.", []string{"stage"}, nil)
	stageWrite = prometheus.NewDesc("sluice_stage_write_seconds",
		"Time that a stage spent writing a batch to the disk, without its sync.", []string{"stage"}, nil)
	stageSync = prometheus.NewDesc("sluice_stage_fsync_seconds",
		"Time that a stage spent syncing a batch to the disk.", []string{"stage"}, nil)
)

// Describe implements prometheus.Collector.
func (f *flow) Describe(out chan<- *prometheus.Desc) {
	for _, fam := range families {
		out <- fam.desc
	}
	out <- mailboxWait
	out <- mailboxSetting
	out <- stageService
	out <- stageBatch
	out <- stageBytes
	out <- stageWrite
	out <- stageSync
}

// Collect implements prometheus.Collector.
func (f *flow) Collect(out chan<- prometheus.Metric) {
	p := f.parts.Load()
	if p == nil {
		return
	}
	counters := func(s mailbox.Stats) {
		for _, fam := range families {
			out <- prometheus.MustNewConstMetric(fam.desc, fam.kind, fam.value(s), s.Name)
		}
	}
	for _, box := range f.otherMailboxes() {
		counters(box.Stats())
	}
	for _, box := range p.mailboxes() {
		s := box.Stats()
		counters(s)
		out <- durations(mailboxWait, s.WaitBuckets[:], s.WaitTotal.Seconds(), s.Name)
		for _, v := range f.settingsOf(s.Name) {
			out <- prometheus.MustNewConstMetric(mailboxSetting, prometheus.GaugeValue, float64(v.Value), s.Name, v.Name)
		}
	}
	for _, st := range p.stages {
		r := st.Read()
		out <- st.service.collect(stageService, r.Name)
		if r.Write.Sum > 0 || r.Sync.Sum > 0 { // a stage without a disk has no such series
			out <- st.write.collect(stageWrite, r.Name)
			out <- st.sync.collect(stageSync, r.Name)
		}
		out <- sizes(r)
		out <- prometheus.MustNewConstMetric(stageBytes, prometheus.CounterValue, float64(r.Bytes), r.Name)
	}
}

// durations turns buckets "below 1us<<i" into a histogram; the last bucket is the rest. The count is the sum
// of the buckets, not a counter read a moment earlier or later: a histogram must agree with itself.
func durations(desc *prometheus.Desc, buckets []uint64, sum float64, labels ...string) prometheus.Metric {
	cumulative, total := make(map[float64]uint64, len(buckets)), uint64(0)
	for i, n := range buckets {
		total += n
		if i < len(buckets)-1 {
			cumulative[float64(uint64(1)<<i)*1e-6] = total
		}
	}
	return prometheus.MustNewConstHistogram(desc, total, sum, cumulative, labels...)
}

// sizes turns buckets "fewer than 1<<i items" into a histogram with inclusive bounds 0, 1, 3, 7 ...
func sizes(r Reading) prometheus.Metric {
	cumulative, total := make(map[float64]uint64, Buckets), uint64(0)
	for i, n := range r.Sizes {
		total += n
		if i < Buckets-1 {
			cumulative[float64(uint64(1)<<i)-1] = total
		}
	}
	return prometheus.MustNewConstHistogram(stageBatch, total, float64(r.Items), cumulative, r.Name)
}

// Flow returns the mailboxes and stages registered by SetFlow.
func (m *Metrics) Flow() ([]mailbox.Metered, []*Stage) {
	p := m.flow.parts.Load()
	if p == nil {
		return nil, nil
	}
	return p.mailboxes(), p.stages
}
