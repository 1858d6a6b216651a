package status

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/prototext"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/access/redact"
	"sluice/server/admin"
	"sluice/server/admin/adminclient"
	"sluice/server/features/diagnosis/rules"
	"sluice/server/report"
)

const etcdLimits = "These members serve only etcd's API. It shows no load, latency, disks, backups, settings or " +
	"past incidents, and does not say whether the members reach each other."

// askEtcd describes a cluster of which no endpoint has Sluice's status. If another member has it, that is returned.
func (s *source) askEtcd(ctx context.Context, endpoints []string) (r response) {
	t := s.target
	t.Endpoints = endpoints
	all, err := newSurvey(ctx, t, s.timeout)
	if err != nil {
		return response{endpoint: endpoints[0], err: err}
	}
	defer all.close()
	t.Endpoints = nil
	for _, m := range all.members {
		if m.err == nil {
			t.Endpoints = append(t.Endpoints, m.url)
		}
	}
	if len(t.Endpoints) == 0 {
		return response{endpoint: endpoints[0], err: all.members[0].err}
	}
	if all.token != "" { // the user has not named these URLs, so they do not get the password
		t.Token = all.token
	}
	t.User, t.Password = "", ""
	members, err := newSource(t, s.timeout)
	if err != nil {
		return response{endpoint: endpoints[0], err: err}
	}
	defer members.close()
	for _, r := range members.askAll(ctx) {
		if r.err == nil {
			return r
		}
	}
	all.readQuotas(ctx)
	c := all.describe()
	whole := &admin.Cluster{Report: report.Report{Cluster: c}}
	return response{endpoint: endpoints[0], report: whole, cluster: c.ID, self: c.Self}
}

// etcdWaitMax bounds each step of addEtcdMembers, because a firewall may hide the members' client URLs.
const etcdWaitMax = time.Second

// addEtcdMembers completes a Sluice member's view with the state and database of the members that run etcd. One that
// does not respond stays unknown: its peers say whether it is down.
func (s *source) addEtcdMembers(ctx context.Context, c *report.Cluster, responses []response) {
	all := &survey{timeout: min(s.timeout, etcdWaitMax), token: s.target.Token}
	for _, m := range c.Members {
		id, err := strconv.ParseUint(m.ID, 16, 64)
		if err == nil && m.Reach == report.Foreign && m.Health != nil && m.Health.State == "unknown" {
			member := &pb.Member{ID: id, ClientURLs: strings.Fields(m.ClientURL)}
			all.members = append(all.members, &surveyed{Member: member, err: errTooLate})
		}
	}
	cluster, err := strconv.ParseUint(c.ID, 16, 64)
	if err != nil || len(all.members) == 0 {
		return
	}
	all.header = &pb.ResponseHeader{ClusterId: cluster}
	t := s.target
	etcd, sluice := s.endpointsOf(c.ID, responses)
	t.Endpoints = etcd
	all.client, err = adminclient.New(t)
	if err != nil {
		return
	}
	defer all.client.Close()
	defer all.close()
	if named := slices.Concat(etcd, sluice); len(named) > 0 { // etcd accepts JWTs of Sluice, but no simple tokens
		ctx, cancel := context.WithTimeout(ctx, all.timeout)
		defer cancel()
		_, err = all.login(ctx, named[0])
		if err != nil {
			return
		}
	}
	all.askAll(ctx)
	all.readQuotas(ctx)
	for _, m := range all.members {
		if got, _ := m.describe(); m.err == nil {
			shown := memberOf(c, got.ID)
			shown.Reach, shown.Why, shown.Figures, shown.Health.State = got.Reach, "", got.Figures, got.Health.State
			shown.Version = cmp.Or(shown.Version, got.Version)
		}
	}
}

// endpointsOf returns the user's endpoints that have responded for a cluster.
func (s *source) endpointsOf(cluster string, responses []response) (etcd, sluice []string) {
	for _, endpoint := range s.target.Endpoints {
		for _, r := range responses {
			switch {
			case r.endpoint != redact.Text(endpoint), r.cluster != cluster && r.cluster != "":
			case errors.Is(r.err, adminclient.ErrUnsupported):
				etcd = append(etcd, endpoint)
			case r.err == nil:
				sluice = append(sluice, endpoint)
			}
		}
	}
	return etcd, sluice
}

// readQuotas completes the statuses of etcd before 3.6, which has its database quota only in the metrics.
func (s *survey) readQuotas(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	var reading sync.WaitGroup
	for _, m := range s.members {
		if m.err == nil && m.status.DbSizeQuota == 0 {
			reading.Go(func() {
				quota, _ := m.route.Gauge(ctx, "etcd_server_quota_backend_bytes") // 0 is shown as unknown
				m.status.DbSizeQuota = int64(quota)
			})
		}
	}
	reading.Wait()
}

// describe assesses the cluster. At least one member must have responded.
func (s *survey) describe() *report.Cluster {
	c := &report.Cluster{At: time.Now(), ID: text.Hex(s.header.GetClusterId()), Health: new(report.Health)}
	own := []condition.Condition{}
	for _, m := range s.members {
		shown, found := m.describe()
		c.Members, own = append(c.Members, shown), append(own, condition.About(shown.ID, m.Name, found...)...)
		leader := m.status.GetLeader()
		if m.err == nil && (c.Self == "" || leader != 0 && (c.Leader == "" || m.ID == s.header.GetMemberId())) {
			c.Self, c.Term = shown.ID, m.status.RaftTerm
			if leader != 0 {
				c.Leader = text.Hex(leader)
			}
		}
		if !m.IsLearner {
			c.Health.Voters++
		}
		if !m.IsLearner && m.err == nil {
			c.Health.Live++
		}
	}
	c.Health.FailuresTolerated = c.Health.Live - (c.Health.Voters/2 + 1)
	for _, f := range rules.Findings(c) {
		f.Commands = slices.DeleteFunc(f.Commands, func(command string) bool { return strings.HasPrefix(command, "sluice ") })
		own = append(own, condition.Condition(f))
	}
	condition.Sort(own)
	c.Findings = own
	c.Notices = []condition.Condition{{Level: condition.Info, Kind: condition.Notice, Text: etcdLimits}}
	if len(own) == 0 {
		c.Summary = "Every member responds and knows a leader, and no alarm is raised."
	}
	return c
}

func (m *surveyed) describe() (report.Member, []condition.Condition) {
	shown := report.Member{
		ID: text.Hex(m.ID), Name: m.Name, Learner: m.IsLearner, Reach: report.Foreign,
		Health: &report.MemberHealth{Role: "voter", State: "unreachable"},
	}
	if m.IsLearner {
		shown.Health.Role = "learner"
	}
	if m.err != nil {
		const doubt = " It is down, or its client URL cannot be reached from here; --endpoint can give another."
		f := condition.Unreachable.Bad("{member} does not respond: %v.", m.err)
		if !errors.Is(m.err, errNeedsRoot) && len(m.ClientURLs) > 0 {
			f.Text += doubt
		}
		return shown, []condition.Condition{f}
	}
	s := m.status
	shown.Reach, shown.Health.State, shown.Version, shown.ClientURL = report.Live, "healthy", s.Version, m.url
	shown.Figures = &report.Figures{
		At: time.Now(), Version: s.Version, Raft: report.Raft{Applied: s.RaftAppliedIndex},
		Store: report.Store{Revision: s.Header.Revision, Size: s.DbSize, InUse: s.DbSizeInUse, Quota: max(s.DbSizeQuota, 0)},
	}
	if s.DbSizeQuota == 0 {
		shown.Figures.Store.Quota = -1
	}
	for _, line := range s.Errors { // listing the alarms would write to the cluster's log
		var alarm pb.AlarmMember
		if prototext.Unmarshal([]byte(line), &alarm) == nil {
			shown.Figures.AlarmMembers = append(shown.Figures.AlarmMembers,
				report.Alarm{Type: alarm.Alarm.String(), Member: text.Hex(alarm.MemberID)})
		}
	}
	if s.Leader != 0 {
		return shown, nil
	}
	shown.Health.State = "unknown"
	return shown, []condition.Condition{condition.Endpoint.Bad("{member} knows no leader.").See("there-is-no-leader")}
}
