package statuspage

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/internal/iolock"
	"sluice/runtime/settings"
	"sluice/server/diagnosis/advice"
	"sluice/server/diagnosis/findings"
	"sluice/server/internal/loads"
	"sluice/server/internal/memory"
	"sluice/server/internal/privilege/hide"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

const (
	// askMax is how long another member may take to tell its figures.
	askMax = 600 * time.Millisecond
	// reportAskMax is the same for sluice tune, which must reach an overloaded member too.
	reportAskMax = 3 * time.Second
	// freshMax is how old the answers of others may be for who asks next.
	freshMax = 250 * time.Millisecond
	// lateMax is the age from which old figures of a member that does not answer stand for nothing any more.
	lateMax = 30 * time.Second
	// answerBytesMax bounds the figures of another member.
	answerBytesMax = 1 << 20
	// slowMax and clientsMax bound the lists of a member.
	slowMax    = 20
	clientsMax = 10
)

// ErrForeign is returned by Config.Ask for a member that is none of Sluice's.
var ErrForeign = errors.New("not a Sluice member")

// Known is a member of the cluster as this one knows it.
type Known struct {
	ID      uint64
	Name    string
	Learner bool

	// The remaining fields are optional, and become those of Member.
	Version, PeerURL, ClientURL string
	Failure, Error              string
}

// State is what a member tells of itself beside its meters.
type State struct {
	Raft    Raft
	Store   Store
	Memory  *memory.Usage
	Alarms  []string
	Stalled string
	Clients []Client
	Slow    []tracing.Record

	AlarmMembers    []findings.Alarm // Alarms with their members
	CompactRevision int64
	AutoCompaction  bool   // this member compacts while it leads
	LowVolume       string // describes a volume that is down to its reserve

	Features *findings.Features // the caller takes ownership
}

// Config of a Pipeline; Allowed, Now and the fields after it are optional. Functions may be called by any goroutine.
type Config struct {
	Metrics *metrics.Metrics
	Version string
	Cluster uint64
	Self    uint64
	// Members lists the cluster, this member included.
	Members func() []Known
	// Standing is the leader that this member knows, 0 for none, and its term.
	Standing func() (leader, term uint64)
	State    func(clients, slow int) State
	// Ask has another member answer what its Pipeline.ServePeer gives. ErrForeign: it never will.
	Ask func(ctx context.Context, id uint64, request []byte) ([]byte, error)
	// Allowed refuses who may not see the figures: token is what the Authorization header has, "" without one. nil
	// allows all.
	Allowed func(ctx context.Context, token string) error
	Now     func() time.Time // nil is time.Now

	Build    string                  // see Figures.Build
	Settings *settings.Registry      // without it, no setting is recommended
	Instance func() string           // see Tuning.Instance
	Ceilings func() map[string]int64 // see Tuning.Ceilings
	// TuneFlags returns the flags with which sluice tune reaches this member, for the advice's command.
	TuneFlags func() []string
	Reaches   func(*Tuning) bool // whether those flags also reach another member; nil if they reach all
	Process   func() Process
	// Health returns the health of the cluster, and of its members by ID. Job.Age is filled in afterwards.
	Health func() (Health, map[uint64]MemberHealth)
	// Conditions has those of the member's components. It may be nil.
	Conditions *condition.Set
	// Tracer has the record of the clients' calls. Without it, the advice sees only the mean times of unary calls.
	Tracer *tracing.Tracer
	// Restarted says that the member has run before this process.
	Restarted bool
	// Rates and Events are for Interval.
	Rates  func(window time.Duration) loads.Report
	Events *event.Log
	// Queries serve TopPath and IncidentsPath, under the rules of JSONPath.
	Queries map[string]http.Handler
}

// Pipeline is the page of one member. New makes it, Run keeps its readings.
type Pipeline struct {
	// Fixed at New.
	cfg       Config
	started   time.Time
	page      func() page // built on first use
	sampler   sampler
	history   history
	growth    growth
	pressure  pressure
	spanLoss  spanLoss
	elections elections

	forPage, forTune, forHistory peers
}

// peers holds the other members' newest responses.
type peers struct {
	timeout time.Duration // of a round of requests
	ageMax  time.Duration // up to which a round's responses are reused

	mu    iolock.Mutex // guards below; held during a round, so that concurrent callers share it
	heard map[uint64]*answer
	asked time.Time
}

// peerRequest is what ServePeer receives. Older members send none, and ignore it.
type peerRequest struct {
	Keys   bool    `json:"keys,omitempty"`     // the Tuning names keys
	Window float64 `json:"window_s,omitempty"` // of Tuning.Interval; 0 for none
}

// peerResponse is what ServePeer sends. Older members send no Tuning.
type peerResponse struct {
	Figures
	Tuning *Tuning `json:"tuning,omitempty"`
}

// answer is the newest figures of another member.
type answer struct {
	figures *peerResponse // nil before the first answer
	at      time.Time
	failed  error // of the last question; nil for an answer
}

// New makes the page. The page's files are part of the program: they always are as they should be.
func New(cfg Config) *Pipeline {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	p := &Pipeline{
		cfg: cfg, started: cfg.Now(), page: sync.OnceValue(newPage),
		forPage: peers{timeout: askMax, ageMax: freshMax}, forTune: peers{timeout: reportAskMax},
		forHistory: peers{timeout: reportAskMax},
		sampler:    sampler{metrics: cfg.Metrics, tracer: cfg.Tracer, now: cfg.Now},
		history:    history{metrics: cfg.Metrics, tracer: cfg.Tracer, cpu: tracing.NewCPUMeter()},
	}
	p.history.uptime = func() time.Duration { return cfg.Now().Sub(p.started) }
	p.history.records = []calls.Record{cfg.Tracer.Calls().Record} // calls can fail before Run begins
	if cfg.Conditions != nil {
		cfg.Metrics.Registry().MustRegister(gauge{p})
	}
	return p
}

// Run keeps the readings that rates are made of, until ctx ends. Without it there are none.
func (p *Pipeline) Run(ctx context.Context) {
	p.sampler.run(ctx, func() {
		p.history.sample()
		p.sampleCapacity()
		p.samplePressure()
		p.sampleSpanLoss()
		p.sampleElections()
	})
}

// Figures are those of this member now.
func (p *Pipeline) Figures() *Figures {
	f := p.measure()
	f.Conditions, f.Notices = p.conditions(f)
	if f.Features != nil {
		for i := range f.Features.Quotas {
			f.Features.Quotas[i].Prefix = ""
		}
	}
	return f
}

// figuresWithKeys also names keys, in the quotas and the conditions. They must not reach a metrics URL.
func (p *Pipeline) figuresWithKeys() *Figures {
	f := p.measure()
	f.Conditions, f.Notices = p.conditions(f)
	for i, c := range f.Conditions {
		f.Conditions[i] = findings.Finding(condition.Condition(c).Reveal())
	}
	return f
}

// measure returns the figures without the conditions.
func (p *Pipeline) measure() *Figures {
	st := p.cfg.State(clientsMax, slowMax)
	f := &Figures{
		Version: p.cfg.Version, Up: round(p.cfg.Now().Sub(p.started).Seconds()), Raft: st.Raft, Store: st.Store,
		Alarms: st.Alarms, Stalled: st.Stalled, Clients: st.Clients, Slow: p.linked(st.Slow), Watch: p.watch(),
	}
	f.Memory, f.Build, f.AlarmMembers, f.Capacity = st.Memory, p.cfg.Build, st.AlarmMembers, p.capacity(st)
	f.Features = st.Features
	f.Raft.Backlog = metrics.Value(p.cfg.Metrics.Own.RaftBacklogBytes)
	p.sampler.meters(f)
	if p.cfg.Settings != nil {
		for i := range f.Gates {
			f.Gates[i].Limit, _ = p.cfg.Settings.Get(f.Gates[i].Name)
		}
	}
	return f
}

// watch reads the gauges of the watchers.
func (p *Pipeline) watch() Watch {
	m := p.cfg.Metrics
	w := Watch{Streams: int(metrics.Value(m.WatchStreams)), Pending: int(metrics.Value(m.PendingEvents))}
	for _, class := range []string{"live", "future", "scanning", "blocked", "compacted"} {
		c := WatcherClass{Class: class, Watchers: int(metrics.Value(m.Own.WatchersBy.WithLabelValues(class)))}
		if class == "scanning" || class == "blocked" {
			c.Lag = int64(metrics.Value(m.Own.WatchLag.WithLabelValues(class)))
		}
		w.Classes = append(w.Classes, c)
	}
	return w
}

// ServePeer answers another member with this one's figures.
func (p *Pipeline) ServePeer(w http.ResponseWriter, r *http.Request) {
	var request peerRequest
	_ = json.NewDecoder(r.Body).Decode(&request) // without one, the defaults apply
	writeJSON(w, peerResponse{*p.Figures(), p.tuning(request)})
}

// Cluster are the figures of all members. It asks the others, and returns after askMax at the latest: who has not
// answered by then is shown by what it has told last.
func (p *Pipeline) Cluster(ctx context.Context) *Cluster {
	return p.report(ctx, &p.forPage, false).Cluster
}

// Report is like Cluster, but waits longer for the other members and never reuses their earlier responses. It also
// names keys, in the advice and in this member's quotas and conditions, unless ctx belongs to a request that may not see them.
func (p *Pipeline) Report(ctx context.Context) Report {
	return p.report(ctx, &p.forTune, !hide.Keys(ctx))
}

// outline returns the cluster without its members.
func (p *Pipeline) outline() *Cluster {
	leader, term := p.cfg.Standing()
	c := &Cluster{At: p.cfg.Now(), ID: hex(p.cfg.Cluster), Self: hex(p.cfg.Self), Term: term}
	if leader != 0 {
		c.Leader = hex(leader)
	}
	return c
}

func (k Known) member(reach Reach) Member {
	return Member{
		ID: hex(k.ID), Name: k.Name, Learner: k.Learner, Reach: reach,
		Version: k.Version, PeerURL: k.PeerURL, ClientURL: k.ClientURL, Failure: k.Failure, Error: k.Error,
	}
}

func (p *Pipeline) report(ctx context.Context, others *peers, withKeys bool) Report {
	known, request := p.cfg.Members(), peerRequest{Keys: withKeys}
	// The responses are for all who wait for them, not only for the first who came.
	p.ask(context.WithoutCancel(ctx), known, others, request)
	var r Report
	if withKeys {
		r = p.gather(known, others, p.figuresWithKeys(), request)
	} else { // a concurrent caller may have asked for keys
		r = p.gather(known, others, p.Figures(), request).withoutKeys()
	}
	p.assess(r)
	return r
}

// gather puts this member's figures together with the others' latest responses.
func (p *Pipeline) gather(known []Known, others *peers, own *Figures, request peerRequest) Report {
	c := p.outline()
	r := Report{Cluster: c, Tuning: map[string]*Tuning{hex(p.cfg.Self): p.tuning(request)}}
	for _, k := range known {
		m := k.member(Live)
		at := len(c.Members)
		if k.ID == p.cfg.Self {
			m.Figures, at = own, 0
		} else if t := p.told(k.ID, &m, others); t != nil {
			r.Tuning[m.ID] = t
		}
		if t := r.Tuning[m.ID]; t != nil {
			for _, name := range slices.Sorted(maps.Keys(t.Settings)) {
				m.Settings = append(m.Settings, name+"="+t.Settings[name])
			}
		}
		if m.Figures != nil {
			m.Version = cmp.Or(m.Figures.Build, VersionPrefix+m.Figures.Version)
			c.Notices = append(c.Notices, m.Figures.Notices...)
		}
		c.Members = slices.Insert(c.Members, at, m)
	}
	p.addHealth(c)
	return r
}

// assess completes r.Cluster with the findings and the advice.
func (p *Pipeline) assess(r Report) {
	c := r.Cluster
	if p.cfg.Tracer != nil {
		members := r.members(Report{})
		c.Calls = new(Calls)
		c.Calls.Record, c.Calls.Text = advice.Experience(members)
		c.Calls.Restarted = slices.ContainsFunc(members, func(m advice.Member) bool { return m.Restarted > 0 })
		c.Calls.Partial = slices.ContainsFunc(members, func(m advice.Member) bool { return m.Calls == nil })
	}
	c.Findings, c.Summary = c.Assess()
	c.Advice, c.TuneCommand = new(p.pageAdvice(r)), advice.Command(p.tuneFlags())
	c.Headline, c.MeanRequest = c.headline(), c.meanRequest()
}

// told fills in what is known of another member, and returns its Tuning if that is current.
func (p *Pipeline) told(id uint64, m *Member, others *peers) *Tuning {
	others.mu.Lock()
	defer others.mu.Unlock()
	a := others.heard[id]
	if a == nil { // it became a member after the others were asked
		m.Reach, m.Why = Silent, "not asked yet"
		return nil
	}
	age := p.cfg.Now().Sub(a.at)
	switch {
	case errors.Is(a.failed, ErrForeign) && m.Failure == "":
		m.Reach, m.Why = Foreign, "not a Sluice member"
	case a.failed == nil:
		m.Figures, m.Age = &a.figures.Figures, age.Milliseconds()
		return a.figures.Tuning
	case a.figures != nil && age < lateMax:
		m.Reach, m.Why, m.Figures, m.Age = Late, m.reason(a.failed), &a.figures.Figures, age.Milliseconds()
	default:
		m.Reach, m.Why = Silent, m.reason(a.failed)
	}
	return nil
}

// reason says in a few words why a request to the member has failed with err.
func (m *Member) reason(err error) string {
	switch {
	case m.Failure != "":
		return m.Failure
	case errors.Is(err, context.DeadlineExceeded):
		return "no answer"
	}
	return "not reachable"
}

// ask asks all others at once, unless that was just done.
func (p *Pipeline) ask(ctx context.Context, known []Known, others *peers, request peerRequest) {
	others.mu.Lock()
	defer others.mu.Unlock()
	if p.cfg.Now().Sub(others.asked) < others.ageMax {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, others.timeout)
	defer cancel()
	heard := make(map[uint64]*answer, len(known))
	var asking sync.WaitGroup
	for _, k := range known {
		if k.ID == p.cfg.Self {
			continue
		}
		a := others.heard[k.ID]
		if a == nil {
			a = &answer{}
		}
		heard[k.ID] = a
		asking.Go(func() { a.take(p.askOne(ctx, k.ID, request)) })
	}
	asking.Wait()
	others.heard, others.asked = heard, p.cfg.Now()
	for _, a := range heard {
		if a.failed == nil {
			a.at = others.asked
		}
	}
}

func (a *answer) take(f *peerResponse, err error) {
	a.failed = err
	if err == nil {
		a.figures = f
	}
}

func (p *Pipeline) askOne(ctx context.Context, id uint64, request peerRequest) (*peerResponse, error) {
	body, _ := json.Marshal(request) // a bool and a number
	body, err := p.cfg.Ask(ctx, id, body)
	if err != nil {
		return nil, err
	}
	if len(body) > answerBytesMax {
		return nil, fmt.Errorf("statistics of member %x are too large: %d bytes", id, len(body))
	}
	f := &peerResponse{}
	if err := json.Unmarshal(body, f); err != nil {
		return nil, fmt.Errorf("decode the statistics of member %x: %w", id, err)
	}
	return f, nil
}
