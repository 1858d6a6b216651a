package statuspage

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/internal/loads"
	"sluice/internal/steps"
	"sluice/internal/text"
	"sluice/runtime/settings"
	"sluice/server/access/privilege/hide"
	"sluice/server/features/diagnosis/rules"
	"sluice/server/report"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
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

// Config of a Pipeline. The fields from Allowed on are optional. Functions may be called by any goroutine.
type Config struct {
	Metrics *metrics.Metrics
	Version string
	Cluster uint64
	Self    uint64
	// Members lists the cluster, this member included.
	Members func() []Known
	// Standing is the leader that this member knows, 0 for none, and its term.
	Standing func() (leader, term uint64)
	// State returns new figures with what the counters lack, such as the state of Raft and of the store.
	State func() *report.Figures
	// Ask has another member answer what its Pipeline.ServePeer gives. ErrForeign: it never will.
	Ask func(ctx context.Context, id uint64, request []byte) ([]byte, error)

	// Allowed refuses who may not see the figures: token is what the Authorization header has, "" without one. nil
	// allows all.
	Allowed  func(ctx context.Context, token string) error
	Now      func() time.Time   // nil is time.Now
	Build    string             // see report.Figures
	Settings *settings.Registry // without it, no setting is recommended
	Instance string             // see report.Tuning
	Ceilings map[string]int64   // likewise
	// TuneFlags returns the flags with which sluice tune reaches this member, for the advice's command.
	TuneFlags func() []string
	Reaches   func(*report.Tuning) bool // whether those flags also reach another member; nil if they reach all
	// Health returns the health of the cluster, and of its members by ID.
	Health func() (report.Health, map[uint64]report.MemberHealth)
	// Conditions has those of the member's components.
	Conditions *condition.Set
	// Tracer has the record of the clients' calls.
	Tracer   *tracer.Tracer
	Database func() counters.Reading
	Process  func() report.Process
	Clients  *loads.Tracker
	// LimitingRule returns the subject of the admission rule that limits a client, or "".
	LimitingRule func(loads.Standout) string
	Events       *event.Log // a Look needs it
	// Restarted says that the member has run before this process.
	Restarted bool
	// Queries serve TopPath and IncidentsPath, under the rules of JSONPath.
	Queries map[string]http.Handler
}

// Pipeline is the page of one member. New makes it, Run keeps its readings.
type Pipeline struct {
	// Fixed at New.
	cfg     Config
	started time.Time
	page    func() page // built on first use
	ring    *counters.Ring

	// Run writes these, and requests read them.
	symptoms  atomic.Uint32
	losses    atomic.Pointer[[]time.Time] // the last few of a leader
	spansLost atomic.Pointer[time.Time]   // when the collector last failed to take spans

	trendMu sync.Mutex // guards trend: Run and requests both observe
	trend   counters.Trend

	forPage, forTune, forHistory peers
}

// New makes the page.
func New(cfg Config) *Pipeline {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Database == nil {
		cfg.Database = func() counters.Reading { return counters.Reading{} }
	}
	if cfg.Process == nil {
		cfg.Process = func() report.Process { return report.Process{} }
	}
	cfg.Clients = cmp.Or(cfg.Clients, loads.NewTracker())
	p := &Pipeline{
		cfg: cfg, started: cfg.Now(), page: sync.OnceValue(newPage),
		forPage: peers{timeout: askMax, ageMax: freshMax}, forTune: peers{timeout: reportAskMax},
		forHistory: peers{timeout: reportAskMax},
	}
	p.ring = counters.NewRing(cfg.Metrics, cfg.Tracer, p.uptime)
	if cfg.Conditions != nil {
		cfg.Metrics.Registry().MustRegister(gauge{p})
	}
	return p
}

func (p *Pipeline) uptime() time.Duration { return p.cfg.Now().Sub(p.started) }

func (p *Pipeline) name() string {
	for _, k := range p.cfg.Members() {
		if k.ID == p.cfg.Self {
			return k.Name
		}
	}
	return ""
}

// Figures are those of this member now.
func (p *Pipeline) Figures() *report.Figures { return p.figures(p.ring.Latest(), false) }

// Cluster are the figures of all members. It asks the others, and returns after askMax at the latest: who has not
// answered by then is shown by what it has told last.
func (p *Pipeline) Cluster(ctx context.Context) *report.Cluster {
	// The responses are for all who wait for them, not only for the first who came.
	return p.assess(p.gather(context.WithoutCancel(ctx), &p.forPage, Question{}).WithoutKeys()).Cluster
}

// Report is like Cluster, but waits longer for the other members and never reuses their earlier responses. It also
// names keys, in the advice and in this member's quotas and conditions, unless ctx belongs to a request that may not
// see them.
func (p *Pipeline) Report(ctx context.Context) report.Report {
	r := p.gather(context.WithoutCancel(ctx), &p.forTune, Question{Keys: !hide.Keys(ctx)})
	if hide.Keys(ctx) { // a concurrent caller may have asked for keys
		r = r.WithoutKeys()
	}
	return p.assess(r)
}

// Look returns a report of the minute that q names, for the history. Its Tuning names keys, and its Cluster names none.
func (p *Pipeline) Look(ctx context.Context, q Question) report.Report {
	p.cfg.Metrics.Own.HistoryLooks.Inc()
	q.Keys = true
	r := p.gather(ctx, &p.forHistory, q)
	p.assess(r.WithoutKeys())
	return r
}

// Advice returns the advice of a report, with commands.
func (p *Pipeline) Advice(r report.Report) report.Advice {
	reaches := func(t *report.Tuning) bool { return p.cfg.Reaches == nil || p.cfg.Reaches(t) }
	return r.WithCommands(rules.Advise(r, report.Report{}), p.tuneFlags(), reaches)
}

func (p *Pipeline) tuneFlags() []string {
	if p.cfg.TuneFlags == nil {
		return nil
	}
	return p.cfg.TuneFlags()
}

// gather asks the other members, and puts their responses together with this member's figures.
func (p *Pipeline) gather(ctx context.Context, others *peers, q Question) report.Report {
	known, asked := p.cfg.Members(), p.cfg.Now()
	p.ask(ctx, known, others, q)
	if waited := p.cfg.Now().Sub(asked); q.Began > 0 {
		q.Began += waited
		if q.Ended > 0 {
			q.Ended += waited
		}
	}
	latest := p.ring.Latest()
	r := report.Report{
		Cluster: p.outline(known, p.figures(latest, q.Keys && q.Began == 0)),
		Tuning:  map[string]*report.Tuning{text.Hex(p.cfg.Self): p.tuning(q, latest)},
	}
	for _, k := range known {
		m := r.Cluster.Member(text.Hex(k.ID))
		if k.ID != p.cfg.Self {
			if t := p.told(k.ID, m, others); t != nil {
				r.Tuning[m.ID] = t
			}
		}
		if t := r.Tuning[m.ID]; t != nil {
			for _, name := range slices.Sorted(maps.Keys(t.Settings)) {
				m.Settings = append(m.Settings, name+"="+t.Settings[name])
			}
		}
		if m.Figures != nil {
			m.Version = cmp.Or(m.Figures.Build, report.VersionPrefix+m.Figures.Version)
			r.Cluster.Notices = append(r.Cluster.Notices, m.Figures.Notices...)
		}
	}
	slices.SortFunc(r.Cluster.Notices, func(a, b condition.Condition) int { // a text begins with its time
		return cmp.Compare(a.Text, b.Text)
	})
	return r
}

// outline returns the cluster as this member knows it without asking. Of the others, as of etcd members, it has only
// the connection and the announced health.
func (p *Pipeline) outline(known []Known, own *report.Figures) *report.Cluster {
	leader, term := p.cfg.Standing()
	c := &report.Cluster{At: p.cfg.Now(), ID: text.Hex(p.cfg.Cluster), Self: text.Hex(p.cfg.Self), Term: term}
	if leader != 0 {
		c.Leader = text.Hex(leader)
	}
	var health map[uint64]report.MemberHealth
	if p.cfg.Health != nil {
		c.Health = new(report.Health)
		*c.Health, health = p.cfg.Health()
	}
	for _, k := range known {
		m := report.Member{
			ID: text.Hex(k.ID), Name: k.Name, Learner: k.Learner, Reach: report.Foreign,
			Version: k.Version, PeerURL: k.PeerURL, ClientURL: k.ClientURL, Failure: k.Failure, Error: k.Error,
		}
		if h, has := health[k.ID]; has {
			h.Scrub, h.Backup = h.Scrub.Aged(c.At), h.Backup.Aged(c.At)
			m.Health = &h
		}
		at := len(c.Members)
		if k.ID == p.cfg.Self {
			m.Reach, m.Figures, at = report.Live, own, 0
		}
		c.Members = slices.Insert(c.Members, at, m)
	}
	return c
}

// assess completes r.Cluster with the findings and the advice, and returns r.
func (p *Pipeline) assess(r report.Report) report.Report {
	c := r.Cluster
	if p.cfg.Tracer != nil {
		c.Calls = rules.Calls(r)
	}
	c.Findings = rules.Findings(c)
	c.Advice, c.TuneCommand = new(p.Advice(r)), report.TuneCommand(p.tuneFlags())
	if len(c.Findings) == 0 {
		c.Summary, c.Headline = rules.Summary(c), c.Advice.Headline
		if c.Advice.AllClear() {
			c.Headline = report.FirstSentence(c.Summary)
		}
	}
	byMember := map[string]steps.Load{}
	for _, m := range c.Members {
		if f := m.Current(); f != nil && f.Load != nil {
			byMember[m.Title()] = *f.Load
		}
	}
	c.MeanRequest = steps.Mean(byMember)
	return r
}
