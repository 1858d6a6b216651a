package findings

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// lateMax is how long a connected member may fail to respond before that is more than a warning.
const lateMax = 1500 * time.Millisecond

// quorum returns the findings about the voters as a whole.
func (c Cluster) quorum() (found []Finding) {
	r := c.Redundancy
	if !c.HasLeader {
		f := Finding{Level: Bad, Kind: NoLeader, Runbook: runbookNoLeader, Text: "There is no leader: writes cannot commit."}
		if r != nil && r.FailuresTolerated < 0 {
			f.Text += fmt.Sprintf(" The live voters, %d of %d, are not a quorum.", r.Live, r.Voters)
			f.Runbook = runbookQuorum
		}
		if slices.ContainsFunc(c.Members, Member.misaddressed) { // no member is lost, so a forced start would be wrong
			f.Runbook = runbookPeerURL
		}
		found = append(found, f)
	}
	if slices.ContainsFunc(c.Members, func(m Member) bool { return m.Mismatch }) {
		found = append(found, Finding{
			Level: Warn, Kind: Mismatch, Text: "A scrub has found that the members' data differs.", Runbook: runbookMismatch,
		})
	}
	if r != nil && r.Voters > 1 && r.FailuresTolerated == 0 {
		found = append(found, Finding{
			Level: Warn, Kind: NoTolerance, Text: "One more failure would lose the quorum.", Runbook: runbookRedundancy,
		})
	}
	return found
}

func (m Member) misaddressed() bool {
	return m.Figures != nil && m.Figures.Features.PeerURLMismatch != ""
}

// condition returns the findings about a member that does not do its part.
func (m Member) condition() (found []Finding) {
	if m.Repairing { // it has no connections or figures meanwhile
		return []Finding{{Level: Warn, Kind: Repairing, Text: m.name() + " is being repaired.", Runbook: runbookRepair}}
	}
	if m.Fenced {
		found = append(found, Finding{
			Level: Bad, Kind: Fenced, Runbook: runbookFenced,
			Text: m.name() + " is fenced: it serves no clients until its data is verified or repaired.",
		})
	}
	if m.Absence != nil {
		found = append(found, m.Absence.finding(m.name()))
	}
	if m.Figures == nil {
		return found
	}
	if m.Figures.Stalled != "" {
		found = append(found, Finding{
			Level: Bad, Kind: Stalled, Text: m.name() + ": " + m.Figures.Stalled + ".", Runbook: runbookDisk,
		})
	}
	for _, s := range m.Figures.Ignored {
		found = append(found, Finding{
			Level: Warn, Kind: Ignored, Runbook: runbookIgnored,
			Text: fmt.Sprintf("%s cannot use %s, so %s. Its log has the reason.", m.name(), s.Source, s.Effect),
		})
	}
	return found
}

func (a Absence) finding(name string) Finding {
	f := Finding{Level: Bad, Kind: Unreachable, Runbook: runbookDown, Text: name + " does not respond"}
	switch {
	case a.Disconnected:
		f.Text = name + " is not connected"
	case a.For > 0:
		f.Text = name + " has not responded for " + Duration(a.For)
		if a.For <= lateMax {
			f.Level = Warn
		}
	}
	if a.Cause != "" {
		f.Text += ": " + a.Cause
	}
	f.Text += "."
	if a.PeerURL != "" {
		f.Text += " Its peer URL is " + a.PeerURL + "."
	}
	if strings.Contains(a.Cause, "closed the connection") && strings.HasPrefix(a.PeerURL, "http:") {
		f.Text += " It may expect TLS there: run sluice status against it."
	}
	if a.Error != "" {
		f.Text += " Last error: " + a.Error
	}
	return f
}
