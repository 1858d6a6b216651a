package pipeline

import "sluice/server/internal/advice"

// Advice names a cluster's bottleneck, with the evidence and the command to run.
type Advice = advice.Advice

// Tuning is what a member reports for the advice and for sluice tune --cluster.
type Tuning struct {
	Instance string            `json:"instance"` // identifies the process; see admin.Instance
	Settings map[string]string `json:"settings"` // the numeric ones
	Totals   advice.Meters     `json:"totals"`   // since the member's start
	// Recent covers the seconds under load in the last minute, or since the last change of a setting.
	Recent advice.Meters `json:"recent"`
}

// SettingsChanged makes the advice disregard what was measured under the previous settings.
func (p *Pipeline) SettingsChanged() { p.history.restart() }

func (p *Pipeline) tuning() *Tuning {
	t := &Tuning{Settings: map[string]string{}}
	t.Totals, t.Recent = p.history.report()
	if p.cfg.Instance != nil {
		t.Instance = p.cfg.Instance()
	}
	if p.cfg.Settings != nil {
		for _, v := range p.cfg.Settings.List() {
			if v.Unit.Numeric() {
				t.Settings[v.Name] = v.Value
			}
		}
	}
	return t
}

// Tuning returns the member's current report, or nil if it is unreachable or makes none.
func (m *Member) Tuning() *Tuning {
	if m.Reach != Live || m.Figures == nil {
		return nil
	}
	return m.Figures.Tuning
}

// Advise judges the interval since an earlier reading of the same cluster, or the last minute if since is nil. The
// result has no command.
func (c *Cluster) Advise(since *Cluster) Advice {
	earlier := map[string]advice.Meters{}
	if since != nil {
		for i := range since.Members {
			if t := since.Members[i].Tuning(); t != nil {
				earlier[since.Members[i].ID+t.Instance] = t.Totals
			}
		}
	}
	members := make([]advice.Member, len(c.Members))
	for i := range c.Members {
		m := &c.Members[i]
		members[i] = advice.Member{Name: m.Name, Leader: m.ID == c.Leader}
		if m.Name == "" { // added, and not started yet
			members[i].Name = m.ID
		}
		t := m.Tuning()
		if t == nil {
			continue
		}
		members[i].Settings, members[i].Meters = t.Settings, &t.Recent
		if memory := m.Figures.Memory; memory != nil {
			members[i].Ceilings = memory.Ceilings
		}
		if before, found := earlier[m.ID+t.Instance]; found { // else it has restarted or was unreachable
			members[i].Meters = new(t.Totals.Sub(before))
		}
	}
	return advice.Advise(members, c.Leader != "")
}
