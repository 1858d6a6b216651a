package diagnosis

import (
	"context"
	"net/http"
	"path/filepath"
	"sync"

	"sluice/internal/datadir"
	"sluice/internal/event"
	"sluice/server/features/diagnosis/incidents"
	"sluice/server/features/diagnosis/statuspage"
	"sluice/server/features/diagnosis/top"
	"sluice/tracing/metrics"
)

// The paths under /sluice/ at which members ask each other.
const (
	topCall       = "top"
	incidentsCall = "incidents"
)

func (d *diagnosis) peersAt(call string) statuspage.Peers {
	return statuspage.Peers{
		Self: d.Member.MemberID(), Members: d.knownMembers,
		Call: func(ctx context.Context, id uint64, request []byte) ([]byte, error) {
			return d.Transport.Call(ctx, id, call, request)
		},
	}
}

func (d *diagnosis) newTop() http.Handler {
	h := top.Handler{Peers: d.peersAt(topCall), Local: d.Services.Top, Leases: func() int {
		view := d.Member.View()
		defer view.Release()
		return view.Leases.Len()
	}}
	d.Transport.Handle(topCall, http.HandlerFunc(h.ServePeer))
	return h
}

func (d *diagnosis) incidentsDir() string {
	return filepath.Join(d.Config.DataDir, string(datadir.Member), datadir.Incidents)
}

func (d *diagnosis) newIncidents() *incidents.History {
	h := incidents.New(d.incidentsDir(), d.peersAt(incidentsCall), d.Log)
	d.Transport.Handle(incidentsCall, http.HandlerFunc(h.ServePeer))
	return h
}

// record runs the counters' ring and the history. Both also run while the member waits for a quorum.
func (d *diagnosis) record(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { d.pipeline.Run(ctx) })
	d.incidents.Record(ctx, incidents.Member{Page: d.pipeline, Events: d.Events, Standing: d.standing, Stop: d.stopEvent})
}

func (d *diagnosis) stopEvent() event.Event {
	if err := d.Member.Err(); !isOrderly(err) {
		return failureEvent("{member} cannot go on, and stops.", err)
	}
	return event.New(event.Stop, "{member} is stopping.")
}

func (d *diagnosis) standing() incidents.Standing {
	s := incidents.Standing{
		Self: d.Member.MemberID(), Leader: d.Member.Leader(), Term: d.Member.Term(),
		LeaderLosses: metrics.Value(d.Metrics.Own.LeaderLosses),
		Undelivered:  len(d.Conditions.From("undelivered")) > 0,
	}
	select {
	case <-d.Member.Ready(): // until then, it may be replaying old changes of the membership
		s.Members = d.Member.Tables().Members.List()
	default:
	}
	for _, link := range d.Transport.Status() {
		if link.Active.IsZero() {
			s.LostPeers++
		}
	}
	return s
}
