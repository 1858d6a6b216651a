package status

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/admin/adminclient"
	"sluice/server/report"
)

const (
	stopPollInterval = 500 * time.Millisecond
	stopWaitMax      = 10 * time.Minute
	// votersMin is the smallest number of voters that keeps a quorum without one of them.
	votersMin = 3
)

// awaitSafeStop returns once the cluster can spare a member. It says on stderr what it is waiting for.
func (o *options) awaitSafeStop(ctx context.Context, from *source, stdout, stderr io.Writer) error {
	check, said := stopCheck{member: o.stopping}, ""
	for began := time.Now(); ; {
		c := from.fetch(ctx)
		obstacle, err := check.next(c)
		switch {
		case err != nil:
			return err
		case obstacle == "" && o.Output == adminclient.JSON:
			return adminclient.PrintJSON(stdout, c)
		case obstacle == "":
			_, err := io.WriteString(stdout, paragraph("", "", o.stopping+" can be stopped: every other voter is up to date."))
			return err
		case time.Since(began) > stopWaitMax:
			return fmt.Errorf("%s cannot safely be stopped after %v: %s", o.stopping, stopWaitMax, obstacle)
		case obstacle != said && obstacle != secondLook:
			said = obstacle
			_, _ = io.WriteString(stderr, paragraph("Waiting: ", "  ", obstacle))
		}
		select {
		case <-time.After(stopPollInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// stopCheck decides from successive views of a cluster whether a member can be stopped. Every other voter must be
// healthy in two views in a row, and in the second it must have applied whatever any member had applied in the first.
// That needs no write, so it also works under an alarm. Learners do not matter.
type stopCheck struct {
	member string // a name or an ID
	sound  bool   // the previous view had no obstacle but a lag
	mark   uint64 // the highest applied index in that view
}

const secondLook = "the members must be seen twice."

// next returns what still keeps the member from being stopped, or "". An error means that waiting cannot help.
func (s *stopCheck) next(c *report.Cluster) (obstacle string, _ error) {
	wasSound, mark := s.sound, s.mark
	s.sound, s.mark = false, 0
	if len(c.Members) == 0 {
		return c.Findings[0].Text, nil
	}
	others, err := s.otherVoters(c)
	if err != nil {
		return "", err
	}
	if obstacle = troubleAmong(c, others); obstacle != "" {
		return obstacle, nil
	}
	s.sound = true
	for _, m := range c.Members {
		if f := m.Current(); f != nil {
			s.mark = max(s.mark, f.Raft.Applied)
		}
	}
	if !wasSound {
		return secondLook, nil
	}
	if i := slices.IndexFunc(others, func(m report.Member) bool { return m.Figures.Raft.Applied < mark }); i >= 0 {
		return name(others[i]) + " is catching up.", nil
	}
	return "", nil
}

// otherVoters returns the voters that must carry the cluster without the member.
func (s *stopCheck) otherVoters(c *report.Cluster) (others []report.Member, _ error) {
	var named []report.Member
	var names []string
	for _, m := range c.Members {
		if names = append(names, name(m)); m.Name == s.member || m.ID == s.member {
			named = append(named, m)
		} else if !m.Learner {
			others = append(others, m)
		}
	}
	switch {
	case len(named) == 0:
		return nil, fmt.Errorf("the cluster has no member %q; it has %s", s.member, text.List(names))
	case len(named) > 1:
		return nil, fmt.Errorf("several members are named %q; give the ID", s.member)
	case !named[0].Learner && len(others)+1 < votersMin:
		return nil, fmt.Errorf("the cluster has no quorum without %s, because it has fewer than three voters", s.member)
	}
	return others, nil
}

// troubleAmong returns why voters could not keep a quorum by themselves, or "".
func troubleAmong(c *report.Cluster, voters []report.Member) string {
	isVoter := func(id string) bool {
		return slices.ContainsFunc(voters, func(m report.Member) bool { return m.ID == id })
	}
	for _, f := range c.Findings {
		if f.Kind == condition.OtherCluster || f.Kind == condition.Link && isVoter(f.Member) && isVoter(f.Peer) ||
			f.Kind == condition.Stalled && isVoter(f.Member) {
			return f.Text
		}
	}
	for _, m := range voters {
		switch {
		case m.Current() == nil && (state(m) == "unknown" || state(m) == "healthy"):
			return name(m) + " has not reported how far it is. If it runs etcd, its client URL must accept this command."
		case m.Health == nil || m.Health.State != "healthy" || m.Current() == nil || isStopping(m):
			return fmt.Sprintf("the state of %s is %q.", name(m), state(m))
		}
	}
	if c.Leader == "" {
		return "the cluster has no leader."
	}
	return ""
}
