package rules

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/internal/condition"
	"sluice/internal/condition/jobs"
	"sluice/server/report"
	"sluice/server/report/counters"
)

const mib = 1 << 20

// fixture is a cluster that a test changes.
type fixture struct{ report.Cluster }

// idleCluster returns m1, m2 and m3, with the IDs a1, a2 and a3 and quotas of 100 MiB.
func idleCluster() *fixture {
	c := &fixture{report.Cluster{Self: "a1", Leader: "a1", Health: &report.Health{Voters: 3, Live: 3, FailuresTolerated: 1}}}
	for _, n := range []string{"1", "2", "3"} {
		c.Members = append(c.Members, report.Member{
			ID: "a" + n, Name: "m" + n, Reach: report.Live, ClientURL: "http://h:1", Health: new(report.MemberHealth),
			Figures: &report.Figures{
				Store:    report.Store{Size: mib, InUse: mib, Quota: 100 * mib, Revision: 90},
				Capacity: &counters.Capacity{Compaction: counters.CompactionNever}, Features: new(report.Features),
			},
		})
	}
	c.Members[0].Figures.Raft.State = "leader"
	return c
}

func (c *fixture) fill(size, inUse int64) {
	for _, m := range c.Members {
		m.Figures.Store.Size, m.Figures.Store.InUse = size*mib, inUse*mib
	}
}

// report gives the member at index i conditions of its own.
func (c *fixture) report(i int, list []condition.Condition) {
	m := &c.Members[i]
	m.Figures.Conditions = append(m.Figures.Conditions, condition.About(m.ID, m.Name, list...)...)
}

func (c *fixture) raise(alarm string, ids ...string) {
	for _, id := range ids {
		own := c.Members[0].Figures
		own.AlarmMembers = append(own.AlarmMembers, report.Alarm{Type: alarm, Member: id})
	}
}

func (c *fixture) disconnect(i int, failure string) {
	m := &c.Members[i]
	m.Reach, m.Figures, m.Failure, m.PeerURL = report.Silent, nil, failure, "http://p:2"
}

// assess lets the members judge their own counters first.
func assess(change func(*fixture)) []condition.Condition {
	c := idleCluster()
	change(c)
	for i, m := range c.Members {
		if m.Figures != nil {
			c.report(i, Own{Figures: m.Figures}.Conditions())
		}
	}
	return Findings(&c.Cluster)
}

func describe(found []condition.Condition) string {
	var lines []string
	for _, f := range found {
		lines = append(lines, string(f.Level)+" "+string(f.Kind)+": "+f.Text+" "+f.Runbook)
		lines = append(lines, f.Commands...)
	}
	return strings.Join(lines, "\n")
}

var scenarios = []struct {
	name    string
	change  func(*fixture)
	count   int
	want    string // regular expression
	without string
}{
	{name: "idle", change: func(*fixture) {}},
	{name: "below the threshold and never compacted", change: func(c *fixture) { c.fill(79, 79) }},
	{name: "a new cluster that grows fast", change: func(c *fixture) {
		c.fill(40, 40)
		c.Members[0].Figures.Capacity.FullIn = 60
	}},
	{name: "slow growth", change: func(c *fixture) {
		c.fill(70, 70)
		c.Members[0].Figures.Capacity.FullIn = 86400
	}},
	{name: "no quota", change: func(c *fixture) { c.Members[0].Figures.Store.Size, c.Members[0].Figures.Store.Quota = 1<<40, 0 }},
	{name: "a full learner", change: func(c *fixture) { c.Members[2].Learner, c.Members[2].Figures.Store.Size = true, 99*mib }},
	{name: "an etcd member", change: func(c *fixture) { c.Members[2].Figures = nil }},
	{name: "a slow backend and a tiny mailbox", change: func(c *fixture) {
		c.Members[0].Figures.Stages = []report.Stage{{Name: "backend", Service: report.Spread{Worst: 1e6}}}
		c.Members[0].Figures.Mailboxes = []report.Mailbox{{Name: "ticks", Capacity: 1, Depth: 1}}
	}},
	{
		name: "an archive that is up to date but cannot be pruned", count: 1,
		want:   `^warn archive: The archive needs attention on m2: cannot prune: denied .*#the-archive-needs-attention$`,
		change: func(c *fixture) { c.report(1, jobs.Archive("cannot prune: denied", 0, true)) },
	},
	{
		name: "an archive with a gap", count: 1,
		want:   `^warn archive: The archive had a gap .* at revision 90.*#the-archive-needs-attention$`,
		change: func(c *fixture) { c.report(0, jobs.Archive("", 90, true)); c.report(1, jobs.Archive("", 90, true)) },
	},
	{name: "an archive that has just failed", change: func(c *fixture) {
		c.Members[0].Health.Archive = &report.Archive{Lag: (20 * time.Second).Seconds(), Error: "upload: timeout"}
	}},
	{
		name: "an archive that is behind", count: 1,
		want: `^warn archive: The archive is 5 min behind. Last error on m1: denied .*#the-archive-is-behind$`,
		change: func(c *fixture) {
			c.Members[0].Health.Archive = &report.Archive{Lag: (4 * time.Minute).Seconds(), Error: "denied"}
			c.Members[1].Health.Archive = &report.Archive{Lag: (5 * time.Minute).Seconds(), Error: "timeout"}
		},
	},
	{
		name: "an ignored setting", count: 1,
		want: `^warn setting: m2 cannot use ETCD_BACKUP_KEEP, so --backup-dir is off\..*#a-setting-is-ignored$`,
		change: func(c *fixture) {
			c.report(1, Ignored([]IgnoredSetting{{Source: "ETCD_BACKUP_KEEP", Effect: "--backup-dir is off"}}))
		},
	},
	{name: "an old backup just after a restart", change: func(c *fixture) {
		c.report(0, jobs.Backup(jobs.Job{Interval: time.Hour, Age: 9 * time.Hour}, ""))
	}},
	{
		name: "backups that have never worked", count: 1,
		want:   `^warn backup: m2 has no backup. Its attempts keep failing. Last error: mkdir: denied`,
		change: func(c *fixture) { c.report(1, jobs.Backup(jobs.Job{Interval: time.Hour}, "mkdir: denied")) },
	},
	{
		name: "a first backup that hangs", count: 1, want: `^warn backup: m2 has no backup. docs`,
		change: func(c *fixture) { c.report(1, jobs.Backup(jobs.Job{Interval: time.Minute, Up: 18 * time.Minute}, "")) },
	},
	{
		name: "scrubs that have never worked", count: 1, want: `^warn scrub: m1 has had no clean scrub for 5 h`,
		change: func(c *fixture) { c.report(0, jobs.Scrub(jobs.Job{Interval: time.Hour, Up: 5 * time.Hour}, mib)) },
	},
	{
		name: "no room to defragment", count: 1, want: `^warn defrag: m1`,
		change: func(c *fixture) { c.report(0, jobs.Defrag(true)) },
	},
	{
		name: "prefix quotas", count: 3,
		want: `^bad prefix-quota: The quota on /b/ \(rule 2 .* 1 KiB of 4 KiB. It has rejected writes on m3 .*\n.*usage.*\n` +
			`warn prefix-quota: The prefix quota in rule 1 .* at 80 %: 8 of 10 keys. docs.*\n.*\n.*rule 3 .*only warns`,
		change: func(c *fixture) {
			for i, m := range c.Members {
				m.Figures.Features.Quotas = []report.PrefixQuota{
					{Rule: 1, Keys: 8, KeysMax: 10, Bytes: 1, BytesMax: 10},
					{Rule: 2, Keys: 1, KeysMax: 10, Bytes: 1024, BytesMax: 4096, Exceeded: i == 2},
					{Rule: 3, Keys: 11, KeysMax: 10, WarnOnly: true, Exceeded: true},
					{Rule: 4, Keys: 7, KeysMax: 10},
				}
			}
			c.Members[0].Figures.Features.Quotas[1].Prefix = "/b/"
		},
	},
	{
		name: "rules that are missing on a member", count: 1,
		want: `^warn settings-differ: The members differ in admission-shares: one value on m1 and m2, no value on m3\.`,
		change: func(c *fixture) {
			for i, sum := range []uint32{7, 7, 0} {
				c.Members[i].Figures.Features.Shared = []report.SharedSetting{{Name: SharesSetting, Checksum: sum}, {Name: "archive-url", Checksum: 1}}
			}
		},
	},
	{name: "rules beside an older member", change: func(c *fixture) {
		c.Members[0].Figures.Features.Shared = []report.SharedSetting{{Name: SharesSetting, Checksum: 7}}
	}},
	{
		name: "credentials", count: 3,
		want: `^bad credential: old of m1 expired 1 min ago.*\n.*cannot load bad.*\n.*soon of m1 expires in 1 h`,
		change: func(c *fixture) {
			until := time.Unix(1, 0)
			c.report(0, Credentials([]report.Credential{
				{File: "bad", Failing: true}, {File: "soon", Until: until, Left: 3600, Lifetime: 86400},
				{File: "short-lived", Until: until, Left: 3600, Lifetime: 7200}, {File: "key"},
				{File: "old", Until: until, Left: -60, Lifetime: 86400},
			}))
		},
	},
	{
		name: "no quorum because of the peer URLs", count: 2, want: `^bad peer-url: m1.*\nbad no-leader`, without: "lost-",
		change: func(c *fixture) {
			c.Leader, c.Health.FailuresTolerated = "", -1
			c.report(0, condition.If(true, condition.PeerURL.Bad("{member} does not listen at its peer URL.")))
		},
	},
	{
		name: "a peer that hangs up on a plain connection", count: 1, want: `It may expect TLS`,
		change: func(c *fixture) {
			c.disconnect(1, "it closed the connection")
		},
	},
	{
		name: "a broken link, seen from one end", count: 1, want: `^warn link: m1 is not connected to m2`,
		change: func(c *fixture) {
			c.disconnect(1, "timed out")
			for _, ends := range [][]string{{"1", "2"}, {"2", "1"}} {
				link := condition.Link.Warn("m%s is not connected to m%s.", ends[0], ends[1])
				link.Member, link.Peer = "a"+ends[0], "a"+ends[1]
				c.report(2, []condition.Condition{link})
			}
		},
	},
	{name: "a member without a list that announces a mismatch", count: 1, want: `^warn mismatch`, change: func(c *fixture) {
		c.Members[2].Figures, c.Members[2].Health.Mismatch = nil, true
	}},
	{
		name: "blocked outputs", count: 2, want: `cannot export its traces.*\n.*drops log lines`,
		change: func(c *fixture) { c.report(0, Telemetry(true, true)) },
	},
	{
		name: "an early compaction", count: 1, want: `^warn early-compaction: m1 has compacted early`,
		change: func(c *fixture) { c.report(0, jobs.Compaction(true)) },
	},
	{
		name: "a member that does not catch up", count: 1, want: `^warn behind: m3 is 2000 entries, and more than 10 s,`,
		change: func(c *fixture) {
			leader := c.Members[0].Figures
			leader.Raft.Applied, leader.Writes, leader.Window = 3000, 100, 10
			c.Members[1].Figures.Raft.Applied, c.Members[2].Figures.Raft.Applied = 2100, 1000
		},
	},
	{
		name: "overload", count: 2, want: `^warn rejecting: m1 .* waiting-max.*\nwarn watchers: .* 10001 revisions`,
		change: func(c *fixture) {
			c.Members[0].Figures.Gates = []report.Gate{{Name: "waiting-max", Refused: 3}, {Name: "max-request-bytes", Refused: 1}}
			c.Members[0].Figures.Watch.Classes = []report.WatcherClass{{Lag: 10001}}
		},
	},
	{
		name: "nearly full", count: 1,
		change: func(c *fixture) { c.fill(80, 80); c.Members[1].Figures.Store.Size = 90 * mib },
		want: `^warn quota: The database of m2 is at 90 % of its quota: 90 MiB of 100 MiB, with 80 MiB in use.*m1 and m3.*` +
			`Nothing compacts.*#nospace\nsluice usage --endpoint http://h:1\n.* compact .* 90\n.* defrag [^\n]*$`,
	},
	{
		name: "nearly full although one member compacts", count: 1, want: `^bad quota`, without: "Nothing",
		change: func(c *fixture) {
			c.fill(95, 95)
			c.Members[2].Figures.Capacity.Compaction = counters.CompactionAutomatic
		},
	},
	{
		name: "nearly full and just compacted", count: 1, want: `defrag`, without: " compact ",
		change: func(c *fixture) { c.fill(85, 85); c.Members[0].Figures.Capacity.CompactRevision = 90 },
	},
	{
		name: "mostly free pages", count: 1, want: `Defragmentation would.*\n.* defrag `, without: " compact ",
		change: func(c *fixture) { c.fill(85, 5) },
	},
	{
		name: "soon full", count: 1, want: `60 %.*grows by 4 MiB a minute, which leaves 10 min.*for over 1 h`,
		change: func(c *fixture) {
			c.fill(60, 60)
			c.Members[0].Figures.Capacity = &counters.Capacity{Growth: 4 * mib / 60.0, FullIn: 600, Compaction: counters.CompactionStopped}
		},
	},
	{
		name: "NOSPACE from several members", count: 1,
		change: func(c *fixture) {
			c.fill(100, 100)
			c.raise("NOSPACE", "a3", "a1", "ff")
		},
		want: `(?s)^bad alarm: Alarm NOSPACE is raised for m1, m3 and the former member ff. The cluster rejects puts.*` +
			`usage.* compact .* defrag .*\nETCDCTL_ENDPOINTS=http://h:1 etcdctl alarm disarm$`,
	},
	{
		name: "NOSPACE after shrinking", count: 1, want: `can be disarmed.*\n[^\n]* alarm disarm$`, without: "defrag",
		change: func(c *fixture) { c.raise("NOSPACE", "a1") },
	},
	{
		name: "NOSPACE from etcd", count: 1, want: `(?s)for m3.* compact .* defrag `, without: "can be disarmed",
		change: func(c *fixture) { c.raise("NOSPACE", "a3"); c.Members[2].Figures = nil },
	},
	{
		name: "NOSPACE for volumes", count: 2, without: "disarm",
		want: `too few voters have disk space.*\nwarn volume: m2 is running out of disk space: 9 MiB free`,
		change: func(c *fixture) {
			c.raise("NOSPACE", "1c")
			c.report(1, LowVolume("9 MiB free"))
		},
	},
	{
		name: "CORRUPT", count: 1, want: `raised for m2.*rejects reads and writes.*#replace-a-member`,
		change: func(c *fixture) { c.raise("CORRUPT", "a2") },
	},
	{
		name: "CORRUPT without a member", count: 1, want: `CORRUPT is raised\. .*#a-mismatch-without-a-majority`,
		change: func(c *fixture) { c.raise("CORRUPT", "0") },
	},
	{
		name: "an endpoint with shell syntax", count: 1, want: `\nETCDCTL_ENDPOINTS='http://h;rm:1' etcdctl`,
		change: func(c *fixture) { c.Members[0].ClientURL = "http://h;rm:1"; c.raise("NOSPACE", "a1") },
	},
	{
		name: "no quorum", count: 3,
		want: `^bad no-leader.*1 of 3.*#lost-quorum\n.*m2 has not responded for 3 s.*\n` +
			`.*a3 is not connected: connection refused. Its peer URL is http://p:2. Last error: dial`,
		change: func(c *fixture) {
			c.Leader, c.Health = "", &report.Health{Voters: 3, Live: 1, FailuresTolerated: -1}
			c.Members[1].Reach, c.Members[1].Age, c.Members[2].Name = report.Late, 3000, ""
			c.disconnect(2, "connection refused")
			c.Members[2].Error = "dial"
		},
	},
	{
		name: "an election", count: 1, want: `^bad no-leader.*#there-is-no-leader`,
		change: func(c *fixture) { c.Leader = "" },
	},
	{
		name: "an unknown alarm", count: 1, want: `^warn alarm.*m1.*#an-unknown-alarm`,
		change: func(c *fixture) { c.raise("UNKNOWN", "a1") },
	},
	{
		name: "slow disks", count: 2, want: `^bad stalled: m1.*#a-disk-is-slow\nwarn slow: persist on m2 has taken.*#a-disk-is-slow`,
		change: func(c *fixture) {
			c.report(0, Stalled("a WAL write is stalled"))
			c.Members[1].Figures.Stages = []report.Stage{{Name: "persist", Service: report.Spread{Worst: 1e6}}}
		},
	},
	{
		name: "recovery", count: 5, without: "not connected",
		want: `^bad fenced: m1.*\nwarn repairing: m2.*\nwarn mismatch.*\nwarn no-failure.*\nwarn backup: .*m3 is 9 h old`,
		change: func(c *fixture) {
			c.Health.FailuresTolerated, c.Members[0].Health.State = 0, "fenced"
			c.report(0, jobs.Mismatch(true))
			c.Members[1].Health.State = "repairing"
			c.disconnect(1, "connection refused")
			c.report(2, jobs.Backup(jobs.Job{Interval: time.Hour, Age: 9 * time.Hour, Up: time.Hour}, ""))
		},
	},
	{
		name: "a mailbox at the alert's threshold", count: 1, want: `^bad full-mailbox: Mailbox large`,
		change: func(c *fixture) {
			c.Members[0].Figures.Mailboxes = []report.Mailbox{
				{Name: "large", Capacity: 20, Depth: 18}, {Name: "small", Capacity: 16, Depth: 16},
			}
		},
	},
	{
		name: "a stuck stage comes before its mailbox", count: 4,
		want: `^bad full-mailbox: Mailbox propose on m1.*\n` +
			`bad slow: persist on m2 has been working on one batch for 2 s.*\n` +
			`bad slow: A message in mailbox persist.*\nwarn slow: m1 has waited over 131 ms for a quorum`,
		change: func(c *fixture) {
			leader, slow := c.Members[0].Figures, c.Members[1].Figures
			leader.Quorum.Worst, leader.Mailboxes = 262144, []report.Mailbox{{Name: "propose", Capacity: 64, Depth: 64}}
			slow.Stages = []report.Stage{{Name: "persist"}}
			slow.Mailboxes = []report.Mailbox{{Name: "persist", Stage: "persist", Capacity: 64, Oldest: 3e6, InHand: 2e6}}
		},
	},
}

func TestFindings(t *testing.T) {
	for _, s := range scenarios {
		found := assess(s.change)
		text := describe(found)
		if found == nil || len(found) != s.count || !regexp.MustCompile(s.want).MatchString(text) ||
			s.without != "" && strings.Contains(text, s.without) {
			t.Errorf("%s: want %d findings that match %s and lack %q, got:\n%s", s.name, s.count, s.want, s.without, text)
		}
	}
}

func TestEveryFindingHasARunbook(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/runbooks.md")
	if err != nil {
		t.Fatal(err)
	}
	headings := strings.Split(strings.ReplaceAll(strings.ToLower(string(page)), " ", "-"), "\n")
	for _, s := range scenarios {
		for _, f := range assess(s.change) {
			anchor, ok := strings.CutPrefix(f.Runbook, condition.Runbooks)
			if !ok || !slices.Contains(headings, "###-"+anchor) {
				t.Errorf("%s: the runbook of %q is %q, want a section of docs/runbooks.md", s.name, f.Text, f.Runbook)
			}
		}
	}
}

func TestSummaryDescribesTheLoad(t *testing.T) {
	c := idleCluster()
	if got := Summary(&c.Cluster); got != "The cluster is idle." {
		t.Error(got)
	}
	for _, m := range c.Members {
		m.Figures.Reads, m.Figures.Writes = 10, 500
	}
	c.Members[1].Figures.Stages = []report.Stage{{Name: "persist", Busy: 0.6}}
	want := "500 writes and 30 reads per second. The busiest stage is persist on m2, at 60 %."
	if got := Summary(&c.Cluster); got != want {
		t.Error(got)
	}
}

func TestSilentPeerIsNotCalledPausedBesideABadPeerCertificate(t *testing.T) {
	found := assess(func(c *fixture) {
		c.report(0, []condition.Condition{condition.PeerCertificate.Warn("Peers would reject it.")})
		c.disconnect(1, "")
	})
	if f := found[0]; strings.Contains(f.Text, "paused") || !strings.HasSuffix(f.Runbook, "reject-a-certificate") {
		t.Errorf("got %+v", f)
	}
}
