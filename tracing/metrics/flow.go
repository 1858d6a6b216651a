package metrics

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	dto "github.com/prometheus/client_model/go"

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
	*family
	value func(mailbox.Stats) float64
}

func mailboxFamilies() []flowFamily {
	family := func(name, help string, kind dto.MetricType, value func(mailbox.Stats) float64) flowFamily {
		return flowFamily{newFamily(kind, "sluice_mailbox_"+name, help, "mailbox"), value}
	}
	count := func(v uint64) float64 { return float64(v) }
	const level, counter = dto.MetricType_GAUGE, dto.MetricType_COUNTER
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
	mailboxWait = newFamily(dto.MetricType_HISTOGRAM, "sluice_mailbox_wait_seconds",
		"Time that received messages waited in the mailbox, unless nothing was waiting for them.", "mailbox")
	mailboxSetting = newFamily(dto.MetricType_GAUGE, "sluice_mailbox_setting",
		"Value of each setting that sizes the mailbox.", "mailbox", "setting")
	stageService = newFamily(dto.MetricType_HISTOGRAM, "sluice_stage_service_seconds",
		"Time that a stage worked on a batch.", "stage")
	stageBatch = newFamily(dto.MetricType_HISTOGRAM, "sluice_stage_batch_size",
		"Requests or entries in a batch.", "stage")
	stageBytes = newFamily(dto.MetricType_COUNTER, "sluice_stage_bytes_total",
		"Bytes that a stage worked on.", "stage")
	stageWrite = newFamily(dto.MetricType_HISTOGRAM, "sluice_stage_write_seconds",
		"Time that a stage spent writing a batch to the disk, without its sync.", "stage")
	stageSync = newFamily(dto.MetricType_HISTOGRAM, "sluice_stage_fsync_seconds",
		"Time that a stage spent syncing a batch to the disk.", "stage")

	// waitBounds go from 4 us to 17 s by powers of four. With all buckets, the waits would be a fifth of a scrape.
	waitBounds = boundsOf(2, 24, 2, fromMicros)
	// sizeBounds are the inclusive bounds 0, 1, 3, 7 ... 65,535 of the buckets "fewer than 1<<i items".
	sizeBounds = boundsOf(0, 16, 1, func(items float64) float64 { return items - 1 })
)

func (f *flow) register(b builder) {
	all := []*family{mailboxWait, mailboxSetting, stageService, stageBatch, stageBytes, stageWrite, stageSync}
	for _, fam := range families {
		all = append(all, fam.family)
	}
	b.registry.addSource(f.collect, all...)
}

func (f *flow) collect(out scrape) {
	p := f.parts.Load()
	if p == nil {
		return
	}
	counters := func(s mailbox.Stats, name *dto.LabelPair) {
		for _, fam := range families {
			out.add(fam.family, fam.value(s), name)
		}
	}
	for _, box := range f.otherMailboxes() {
		s := box.Stats()
		counters(s, label("mailbox", s.Name))
	}
	for _, box := range p.mailboxes() {
		s := box.Stats()
		name := label("mailbox", s.Name)
		counters(s, name)
		out.addHistogram(mailboxWait, histogram(waitBounds, s.WaitBuckets[:], s.WaitTotal.Seconds()), name)
		for _, v := range f.settingsOf(s.Name) {
			out.add(mailboxSetting, float64(v.Value), name, label("setting", v.Name))
		}
	}
	for _, st := range p.stages {
		r, name := st.Read(), label("stage", st.name)
		out.addHistogram(stageService, st.service.histogram(), name)
		if r.Disk.Seconds > 0 { // a stage without a disk has no such series
			out.addHistogram(stageWrite, st.write.histogram(), name)
			out.addHistogram(stageSync, st.sync.histogram(), name)
		}
		out.addHistogram(stageBatch, histogram(sizeBounds, st.readSizes(), r.Items), name)
		out.add(stageBytes, r.Bytes, name)
	}
}

// Flow returns the mailboxes and stages registered by SetFlow.
func (m *Metrics) Flow() ([]mailbox.Metered, []*Stage) {
	p := m.flow.parts.Load()
	if p == nil {
		return nil, nil
	}
	return p.mailboxes(), p.stages
}
