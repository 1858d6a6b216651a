package daemon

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

func (d *Daemon) peersAt(call string) statuspage.Peers {
	return statuspage.Peers{
		Self: d.member.MemberID(), Members: d.knownMembers,
		Call: func(ctx context.Context, id uint64, request []byte) ([]byte, error) {
			return d.transport.Call(ctx, id, call, request)
		},
	}
}

func (d *Daemon) newTop() http.Handler {
	h := top.Handler{Peers: d.peersAt(topCall), Local: d.clients.Top, Leases: func() int {
		view := d.member.View()
		defer view.Release()
		return view.Leases.Len()
	}}
	d.transport.Handle(topCall, http.HandlerFunc(h.ServePeer))
	return h
}

func (d *Daemon) incidentsDir() string {
	return filepath.Join(d.cfg.DataDir, string(datadir.Member), datadir.Incidents)
}

func (d *Daemon) newIncidents() *incidents.History {
	h := incidents.New(d.incidentsDir(), d.peersAt(incidentsCall), d.log)
	d.transport.Handle(incidentsCall, http.HandlerFunc(h.ServePeer))
	return h
}

// recordIncidents starts the counters' ring and the history. Both also run while the member waits for a quorum.
func (d *Daemon) recordIncidents(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	d.stopRecording = func() {
		cancel()
		running.Wait()
	}
	running.Go(func() { d.pipeline.Run(ctx) })
	running.Go(func() {
		d.incidents.Record(ctx, incidents.Member{Page: d.pipeline, Events: d.events, Standing: d.standing, Stop: d.stopEvent})
	})
}

func (d *Daemon) stopEvent() event.Event {
	if err := d.member.Err(); !isOrderly(err) {
		return failureEvent("{member} cannot go on, and stops.", err)
	}
	return event.New(event.Stop, "{member} is stopping.")
}

func (d *Daemon) standing() incidents.Standing {
	s := incidents.Standing{
		Self: d.member.MemberID(), Leader: d.member.Leader(), Term: d.member.Term(),
		LeaderLosses: metrics.Value(d.metrics.Own.LeaderLosses),
		Undelivered:  len(d.conditions.From("undelivered")) > 0,
	}
	select {
	case <-d.member.Ready(): // until then, it may be replaying old changes of the membership
		s.Members = d.member.Tables().Members.List()
	default:
	}
	for _, link := range d.transport.Status() {
		if link.Active.IsZero() {
			s.LostPeers++
		}
	}
	return s
}
