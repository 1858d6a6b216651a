package join

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"sluice/runtime/start/bootstrap"
	"sluice/runtime/workers/announce"
	"sluice/stages/apply/members"
)

const token, clusterA, clusterB = "token", 0xa, 0xb

var silent = response{err: errors.New("timeout")}

// at describes the machine n under the ID id.
func at(n int, id uint64) members.Member {
	return members.Member{ID: id, Name: fmt.Sprint("m", n), PeerURLs: []string{fmt.Sprintf("http://m%d:2380", n)}}
}

func empty(n int, changes ...func(*applicant)) response {
	m := at(n, uint64(10+n))
	a := &applicant{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, List: "m1,m2,m3"}
	a.Proof = a.proof(token)
	for _, change := range changes {
		change(a)
	}
	return response{Empty: a}
}

// view is what member says about a cluster of m2, m3 and others.
func view(cluster, member, leads uint64, others ...members.Member) response {
	return response{Cluster: cluster, Member: member, Leads: leads, Members: append(others, at(2, 2), at(3, 3))}
}

// firstOfThree has the ticket of ID 11, and the empty log of ID 7 in cluster A.
func firstOfThree() *core {
	return &core{
		self: *empty(1).Empty, token: token, checkRoom: func(int64) error { return nil },
		contacts: []members.Member{at(2, 0), at(3, 0)}, listed: 2,
		previous: bootstrap.Place{MemberID: 7, ClusterID: clusterA},
	}
}

func (s step) String() string {
	switch {
	case s.renew:
		return "renews"
	case s.founders != nil:
		return fmt.Sprint("founds with ", len(s.founders))
	case s.join != nil:
		return fmt.Sprintf("joins %x as %d", s.join.Cluster, s.as)
	}
	return "waits " + s.reason + " " + s.command
}

func TestWhatAnEmptyMemberDecides(t *testing.T) {
	added, ran, reused := at(1, 5), at(1, 5), at(1, 11)
	added.Name, ran.ClientURLs, reused.ClientURLs = "", []string{"url"}, []string{"url"}
	pair := response{Cluster: clusterA, Member: 3, Members: []members.Member{added, at(3, 3)}}
	removal := view(clusterA, 3, 1)
	removal.Removed = []uint64{7}
	for name, row := range map[string]struct {
		m2, m3 response
		want   string
	}{
		"all are empty":       {empty(2), empty(3), "founds with 3"},
		"one is silent":       {empty(2), silent, "response from m3 (http://m3:2380)"},
		"one awaits its data": {empty(2), response{Cluster: clusterA}, "has not received its data"},
		"another list":        {empty(2), empty(3, func(a *applicant) { a.List = "m3" }), "another --initial-cluster, m3"},
		"another token":       {empty(2), empty(3, func(a *applicant) { a.Proof = a.proof("") }), "-token"},
		"one responds twice":  {empty(2), empty(2), `--name "m2"`},
		"only m3 restores":    {empty(2), empty(3, func(a *applicant) { a.Restores = true }), "--initial-restore"},
		"only m3 has a root":  {empty(2), empty(3, func(a *applicant) { a.SetsRoot = true }), "-password-file"},

		"its ticket is listed":       {silent, view(clusterB, 3, 0, at(1, 11)), "joins b as 11"},
		"its ticket has served":      {silent, view(clusterA, 3, 1, reused), "renews"},
		"its empty log is listed":    {silent, view(clusterA, 3, 0, at(1, 7)), "joins a as 7"},
		"its empty log was removed":  {view(clusterA, 2, 0, at(1, 7)), removal, "to add it"},
		"another disk's unserved ID": {silent, view(clusterA, 3, 1, at(1, 5)), "to add it"},
		"an operator has added it":   {silent, view(clusterA, 3, 1, added), "to add it"},
		"it was added beside etcd":   {silent, view(clusterA, 0, 0, added), "joins a as 5"},
		"it is the second voter":     {silent, pair, "joins a as 5"},
		"only a follower says so":    {silent, view(clusterA, 3, 0, added), "Not responding: m2"},
		"one has seen it run":        {view(clusterA, 2, 0, ran), view(clusterA, 0, 0, added), "member remove 5"},
		"etcd has seen it run":       {silent, view(clusterA, 0, 0, ran), "member remove 5 && etcdctl member add m1"},
		"two clusters":               {view(clusterA, 2, 0), view(clusterB, 3, 0), "cluster a, but m3"},
		"only the old one knows it":  {view(clusterA, 2, 0, ran), view(clusterB, 3, 1), "cluster b, but m2"},
		"an election":                {view(clusterA, 2, 0, ran), view(clusterA, 3, 0, ran), "from the leader"},
		"a survivor of an old one":   {view(clusterA, 2, 0), view(clusterB, 3, 1), "leader of cluster b"},
	} {
		c, round := firstOfThree(), []response{row.m2, row.m3}
		c.decide(round)
		if got := c.decide(round).String(); !strings.Contains(got, row.want) {
			t.Errorf("%s: it %s, want %q", name, got, row.want)
		}
	}
}

func TestFoundingNeedsTheSameDisksTwiceInARow(t *testing.T) {
	other := empty(3, func(a *applicant) { a.ID++; a.Proof = a.proof(token) })
	c := firstOfThree()
	for i, m3 := range []response{empty(3), silent, empty(3), other, other} {
		if got := c.decide([]response{empty(2), m3}); (got.founders != nil) != (i == 4) {
			t.Errorf("in round %d, it %s", i, got)
		}
	}
}

func TestAnUnlistedMemberThatDialsPreventsAFounding(t *testing.T) {
	for want, m4 := range map[string]response{
		"response from a member": silent,
		"leader of cluster b":    view(clusterB, 4, 1, at(1, 1)),
		"founds with 3":          view(clusterB, 4, 1), // it has dialed a reused address
	} {
		c, round := firstOfThree(), []response{empty(2), empty(3), m4}
		c.meet(members.Member{PeerURLs: at(4, 0).PeerURLs})
		c.decide(round)
		if got := c.decide(round).String(); !strings.Contains(got, want) {
			t.Errorf("it %s, want %q", got, want)
		}
	}
}

func TestAWrongAddressInTheListJoinsNoForeignCluster(t *testing.T) {
	stranger := at(2, 9)
	stranger.Name = "stranger"
	c := firstOfThree()
	round := []response{{Cluster: clusterB, Member: 9, Leads: 1, Members: []members.Member{stranger}}, empty(3)}
	if got := c.decide(round).String(); !strings.Contains(got, "one is stranger") || c.self.Cluster != 0 {
		t.Errorf("it %s, and applies to cluster %x", got, c.self.Cluster)
	}
	round[0].Members = append(round[0].Members, members.Member{ID: 5, PeerURLs: c.self.PeerURLs, IsLearner: true})
	if got := c.decide(round); c.self.Cluster != clusterB {
		t.Errorf("after an operator has added it, it %s", got)
	}
}

func TestOnlyVotersVoteInANewCluster(t *testing.T) {
	const voter, replica, standby = announce.Role(""), announce.Replica, announce.Standby
	for want, roles := range map[string][3]announce.Role{
		"m1 m2 (m3)":                  {voter, voter, replica},
		"m1 (m2)":                     {voter, standby, replica}, // one learner is allowed
		"m1 m2 m3":                    {standby, standby, standby},
		"for m3 to found the cluster": {replica, standby, voter},
	} {
		var round []response
		for i, role := range roles {
			round = append(round, empty(i+1, func(a *applicant) { a.Role, a.LearnersMax = role, 3-i }))
		}
		c := firstOfThree()
		c.self = *round[0].Empty
		c.decide(round[1:])
		next := c.decide(round[1:])
		got := next.reason
		for _, m := range next.founders {
			got += fmt.Sprintf(map[bool]string{false: " %s", true: " (%s)"}[m.IsLearner], m.Name)
		}
		if strings.TrimSpace(got) != want {
			t.Errorf("%q: got %q, want %q", roles, got, want)
		}
	}
}

func TestAMemberWithoutRoomLeavesItsOldIDInPlace(t *testing.T) {
	c, round := firstOfThree(), []response{silent, view(clusterA, 3, 1, at(1, 5))}
	c.checkRoom = func(int64) error { return errors.New("not enough space") }
	if got := c.decide(round); !strings.Contains(got.reason, "disk space") || c.self.Cluster != 0 {
		t.Errorf("it %s, and applies to cluster %x", got, c.self.Cluster)
	}
}

func TestABlockedRestoreNamesTheMemberWithData(t *testing.T) {
	c := firstOfThree()
	c.self.Restores = true
	const want = "With data: m3 (http://m3:2380). Not responding: none. That data blocks --initial-restore"
	if got := c.decide([]response{empty(2), view(clusterA, 3, 0, at(1, 5))}); !strings.Contains(got.reason, want) {
		t.Errorf("it %s", got)
	}
}

func TestLatestWaitsForAPeerThatNamesAnotherSource(t *testing.T) {
	for want, change := range map[string]func(*applicant){
		"differs in --initial-restore": func(a *applicant) { a.Restores, a.Source = true, "file" },
		"differs in --archive-url":     func(a *applicant) { a.Archive = "s3://other" },
	} {
		c := firstOfThree()
		c.self.Restores, c.self.Latest = true, true
		if got := c.decide([]response{empty(2), empty(3, change)}); !strings.Contains(got.reason, want) {
			t.Errorf("it %s, want %q", got, want)
		}
	}
}
