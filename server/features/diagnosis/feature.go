// Package diagnosis is the feature that tells an operator what is wrong: the status page, the commands status and top,
// the advice and the incident history. This package connects it to a member. The work is done below it:
//
//   - statuspage reads the counters of server/report, asks the peers for theirs, and serves the page.
//   - rules turns them into findings and advice.
//   - incidents keeps a week of minutes and events, and crashes the last few crashes.
//   - status and top are the commands, and runbooks has the runbooks that the page shows.
package diagnosis

import (
	"net/http"

	"sluice/server/admin"
	"sluice/server/daemon"
	"sluice/server/daemon/selfcheck"
	"sluice/server/features/diagnosis/incidents"
	"sluice/server/features/diagnosis/rules"
	"sluice/server/features/diagnosis/status"
	"sluice/server/features/diagnosis/statuspage"
	"sluice/server/features/diagnosis/top"
	"sluice/server/web"
)

// Feature plugs the diagnosis into the program.
var Feature = daemon.Feature{
	Commands: []daemon.Command{status.Command, top.Command},
	Attach:   attach,
	Advise:   rules.Advise,
}

// diagnosis is the feature's state in one member.
type diagnosis struct {
	*daemon.Host

	// Set by serve.
	pipeline  *statuspage.Pipeline
	incidents *incidents.History
	top       http.Handler

	lossRises selfcheck.Rises
}

func attach(h *daemon.Host) (daemon.Hooks, error) {
	d := &diagnosis{Host: h}
	return daemon.Hooks{
		StartFailed: d.tellOfFailedStart, Serve: d.serve, MetricsURLs: d.metricsPages,
		Starting: d.recordStart, Run: d.record, Stopped: d.recordStop,
	}, nil
}

func (d *diagnosis) serve(pages *web.Config, routes *admin.Config) {
	d.probe()
	d.top, d.incidents = d.newTop(), d.newIncidents()
	d.pipeline = d.newPipeline()
	pages.Pipeline = d.pipelinePage()
	routes.Cluster = d.adminCluster
	d.Settings.Observe(d.pipeline.SettingsChanged)
	routes.Queries[admin.TopPath], routes.Queries[admin.IncidentsPath] = d.top, d.incidents
}

func (d *diagnosis) authEnabled() bool { return d.Member.Tables().Auth.Enabled() }
