package findings

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/internal/condition"
	"sluice/internal/condition/jobs"
)

const mib = 1 << 20

// healthy returns an idle cluster of m1, m2 and m3, with the IDs a1, a2 and a3 and quotas of 100 MiB.
func healthy() Cluster {
	c := Cluster{
		HasLeader: true, Redundancy: &Redundancy{Voters: 3, Live: 3, FailuresTolerated: 1},
		Endpoint: "http://h:1", Revision: 90,
	}
	for _, n := range []string{"1", "2", "3"} {
		c.Members = append(c.Members, Member{ID: "a" + n, Name: "m" + n, Leader: n == "1", Figures: &Figures{
			Size: mib, InUse: mib, Quota: 100 * mib, Capacity: Capacity{Compaction: CompactionNever},
		}})
	}
	return c
}

func (c Cluster) fill(size, inUse int64) {
	for _, m := range c.Members {
		m.Figures.Size, m.Figures.InUse = size*mib, inUse*mib
	}
}

// report gives the member at index i conditions of its own.
func (c Cluster) report(i int, list []condition.Condition) {
	m := &c.Members[i]
	m.Conditions = append(m.Conditions, condition.About(m.ID, m.Name, list...)...)
}

// assess lets the members judge their own meters first.
func assess(change func(*Cluster)) []Finding {
	c := healthy()
	change(&c)
	for i, m := range c.Members {
		if m.Figures != nil {
			c.report(i, m.Figures.Conditions(m.Leader))
		}
	}
	return Assess(c)
}

func describe(found []Finding) string {
	var lines []string
	for _, f := range found {
		lines = append(lines, string(f.Level)+" "+string(f.Kind)+": "+f.Text+" "+f.Runbook)
		lines = append(lines, f.Commands...)
	}
	return strings.Join(lines, "\n")
}

var scenarios = []struct {
	name    string
	change  func(*Cluster)
	count   int
	want    string // regular expression
	without string
}{
	{name: "idle", change: func(*Cluster) {}},
	{name: "below the threshold and never compacted", change: func(c *Cluster) { c.fill(79, 79) }},
	{name: "a new cluster that grows fast", change: func(c *Cluster) {
		c.fill(40, 40)
		c.Members[0].Figures.Capacity.FullIn = 60
	}},
	{name: "slow growth", change: func(c *Cluster) {
		c.fill(70, 70)
		c.Members[0].Figures.Capacity.FullIn = 86400
	}},
	{name: "no quota", change: func(c *Cluster) { c.Members[0].Figures.Size, c.Members[0].Figures.Quota = 1<<40, 0 }},
	{name: "a full learner", change: func(c *Cluster) { c.Members[2].Learner, c.Members[2].Figures.Size = true, 99*mib }},
	{name: "an etcd member", change: func(c *Cluster) { c.Members[2].Figures = nil }},
	{name: "a slow backend and a tiny mailbox", change: func(c *Cluster) {
		c.Members[0].Figures.Stages = []Stage{{Name: "backend", Service: time.Second, Fsync: time.Second}}
		c.Members[0].Figures.Mailboxes = []Mailbox{{Name: "ticks", Capacity: 1, Fill: 1}}
	}},
	{
		name: "an archive that is up to date but cannot be pruned", count: 1,
		want:   `^warn archive: The archive needs attention on m2: cannot prune: denied .*#the-archive-needs-attention$`,
		change: func(c *Cluster) { c.report(1, jobs.Archive("cannot prune: denied", 0, true)) },
	},
	{
		name: "an archive with a gap", count: 1,
		want:   `^warn archive: The archive had a gap .* at revision 90.*#the-archive-needs-attention$`,
		change: func(c *Cluster) { c.report(0, jobs.Archive("", 90, true)); c.report(1, jobs.Archive("", 90, true)) },
	},
	{name: "an archive that has just failed", change: func(c *Cluster) {
		c.Members[0].ArchiveLag, c.Members[0].ArchiveError = 20*time.Second, "upload: timeout"
	}},
	{
		name: "an archive that is behind", count: 1,
		want: `^warn archive: The archive is 5 min behind. Last error on m1: denied .*#the-archive-is-behind$`,
		change: func(c *Cluster) {
			c.Members[0].ArchiveLag, c.Members[0].ArchiveError = 4*time.Minute, "denied"
			c.Members[1].ArchiveLag, c.Members[1].ArchiveError = 5*time.Minute, "timeout"
		},
	},
	{
		name: "an ignored setting", count: 1,
		want: `^warn setting: m2 cannot use ETCD_BACKUP_KEEP, so --backup-dir is off\..*#a-setting-is-ignored$`,
		change: func(c *Cluster) {
			c.report(1, Ignored([]IgnoredSetting{{Source: "ETCD_BACKUP_KEEP", Effect: "--backup-dir is off"}}))
		},
	},
	{name: "an old backup just after a restart", change: func(c *Cluster) {
		c.report(0, jobs.Backup(jobs.Job{Interval: time.Hour, Age: 9 * time.Hour}, ""))
	}},
	{
		name: "backups that have never worked", count: 1,
		want:   `^warn backup: m2 has no backup. Its attempts keep failing. Last error: mkdir: denied`,
		change: func(c *Cluster) { c.report(1, jobs.Backup(jobs.Job{Interval: time.Hour}, "mkdir: denied")) },
	},
	{
		name: "a first backup that hangs", count: 1, want: `^warn backup: m2 has no backup. docs`,
		change: func(c *Cluster) { c.report(1, jobs.Backup(jobs.Job{Interval: time.Minute, Up: 18 * time.Minute}, "")) },
	},
	{
		name: "scrubs that have never worked", count: 1, want: `^warn scrub: m1 has had no clean scrub for 5 h`,
		change: func(c *Cluster) { c.report(0, jobs.Scrub(jobs.Job{Interval: time.Hour, Up: 5 * time.Hour}, mib)) },
	},
	{
		name: "no room to defragment", count: 1, want: `^warn defrag: m1`,
		change: func(c *Cluster) { c.report(0, jobs.Defrag(true)) },
	},
	{
		name: "prefix quotas", count: 3,
		want: `^bad prefix-quota: The quota on /b/ \(rule 2 .* 1 KiB of 4 KiB. It has rejected writes on m3 .*\n.*usage.*\n` +
			`warn prefix-quota: The prefix quota in rule 1 .* at 80 %: 8 of 10 keys. docs.*\n.*\n.*rule 3 .*only warns`,
		change: func(c *Cluster) {
			for i, m := range c.Members {
				m.Figures.Features.Quotas = []PrefixQuota{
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
		change: func(c *Cluster) {
			for i, sum := range []uint32{7, 7, 0} {
				c.Members[i].Figures.Features.Shared = []SharedSetting{{SharesSetting, sum}, {"archive-url", 1}}
			}
		},
	},
	{name: "rules beside an older member", change: func(c *Cluster) {
		c.Members[0].Figures.Features.Shared = []SharedSetting{{SharesSetting, 7}}
	}},
	{
		name: "credentials", count: 3,
		want: `^bad credential: old of m1 expired 1 min ago.*\n.*cannot load bad.*\n.*soon of m1 expires in 1 h`,
		change: func(c *Cluster) {
			until := time.Unix(1, 0)
			c.report(0, Credentials([]Credential{
				{File: "bad", Failing: true}, {File: "soon", Until: until, Left: 3600, Lifetime: 86400},
				{File: "short-lived", Until: until, Left: 3600, Lifetime: 7200}, {File: "key"},
				{File: "old", Until: until, Left: -60, Lifetime: 86400},
			}))
		},
	},
	{
		name: "no quorum because of the peer URLs", count: 2, want: `^bad peer-url: m1.*\nbad no-leader`, without: "lost-",
		change: func(c *Cluster) {
			c.HasLeader, c.Redundancy.FailuresTolerated = false, -1
			c.report(0, PeerURL("http and https"))
		},
	},
	{
		name: "a peer that hangs up on a plain connection", count: 1, want: `It may expect TLS`,
		change: func(c *Cluster) {
			c.Members[1].Absence = &Absence{Disconnected: true, Cause: "it closed the connection", PeerURL: "http://p:2"}
		},
	},
	{
		name: "blocked outputs", count: 2, want: `cannot export its traces.*\n.*drops log lines`,
		change: func(c *Cluster) { c.report(0, Telemetry(true, true)) },
	},
	{
		name: "an early compaction", count: 1, want: `^warn early-compaction: m1 has compacted early`,
		change: func(c *Cluster) { c.report(0, jobs.Compaction(true)) },
	},
	{
		name: "a member that does not catch up", count: 1, want: `^warn behind: m3 is 2000 entries, and more than 10 s,`,
		change: func(c *Cluster) {
			leader := c.Members[0].Figures
			leader.Applied, leader.Writes, leader.Window = 3000, 100, 10*time.Second
			c.Members[1].Figures.Applied, c.Members[2].Figures.Applied = 2100, 1000
		},
	},
	{
		name: "overload", count: 2, want: `^warn rejecting: m1 .* waiting-max.*\nwarn watchers: .* 10001 revisions`,
		change: func(c *Cluster) {
			c.Members[0].Figures.Rejected = map[string]float64{"waiting-max": 3, "max-request-bytes": 1}
			c.Members[0].Figures.WatchLag = 10001
		},
	},
	{
		name: "nearly full", count: 1,
		change: func(c *Cluster) { c.fill(80, 80); c.Members[1].Figures.Size = 90 * mib },
		want: `^warn quota: The database of m2 is at 90 % of its quota: 90 MiB of 100 MiB, with 80 MiB in use.*m1 and m3.*` +
			`Nothing compacts.*#nospace\nsluice usage --endpoint http://h:1\n.* compact .* 90\n.* defrag [^\n]*$`,
	},
	{
		name: "nearly full although one member compacts", count: 1, want: `^bad quota`, without: "Nothing",
		change: func(c *Cluster) { c.fill(95, 95); c.Members[2].Figures.Capacity.Compaction = CompactionAutomatic },
	},
	{
		name: "nearly full and just compacted", count: 1, want: `defrag`, without: " compact ",
		change: func(c *Cluster) { c.fill(85, 85); c.CompactRevision = c.Revision },
	},
	{
		name: "mostly free pages", count: 1, want: `Defragmentation would.*\n.* defrag `, without: " compact ",
		change: func(c *Cluster) { c.fill(85, 5) },
	},
	{
		name: "soon full", count: 1, want: `60 %.*grows by 4 MiB a minute, which leaves 10 min.*for over 1 h`,
		change: func(c *Cluster) {
			c.fill(60, 60)
			c.Members[0].Figures.Capacity = Capacity{Growth: 4 * mib / 60.0, FullIn: 600, Compaction: CompactionStopped}
		},
	},
	{
		name: "NOSPACE from several members", count: 1,
		change: func(c *Cluster) {
			c.fill(100, 100)
			c.Alarms = []Alarm{{"NOSPACE", "a3"}, {"NOSPACE", "a1"}, {"NOSPACE", "ff"}}
		},
		want: `(?s)^bad alarm: Alarm NOSPACE is raised for m1, m3 and the former member ff. The cluster rejects puts.*` +
			`usage.* compact .* defrag .*\nETCDCTL_ENDPOINTS=http://h:1 etcdctl alarm disarm$`,
	},
	{
		name: "NOSPACE after shrinking", count: 1, want: `can be disarmed.*\n[^\n]* alarm disarm$`, without: "defrag",
		change: func(c *Cluster) { c.Alarms = []Alarm{{"NOSPACE", "a1"}} },
	},
	{
		name: "NOSPACE from etcd", count: 1, want: `(?s)for m3.* compact .* defrag `, without: "can be disarmed",
		change: func(c *Cluster) { c.Alarms, c.Members[2].Figures = []Alarm{{"NOSPACE", "a3"}}, nil },
	},
	{
		name: "NOSPACE for volumes", count: 2, without: "disarm",
		want: `too few voters have disk space.*\nwarn volume: m2 is running out of disk space: 9 MiB free`,
		change: func(c *Cluster) {
			c.Alarms = []Alarm{{"NOSPACE", "1c"}}
			c.report(1, LowVolume("9 MiB free"))
		},
	},
	{
		name: "CORRUPT", count: 1, want: `raised for m2.*rejects reads and writes.*#replace-a-member`,
		change: func(c *Cluster) { c.Alarms = []Alarm{{"CORRUPT", "a2"}} },
	},
	{
		name: "CORRUPT without a member", count: 1, want: `CORRUPT is raised\. .*#a-mismatch-without-a-majority`,
		change: func(c *Cluster) { c.Alarms = []Alarm{{"CORRUPT", "0"}} },
	},
	{
		name: "an endpoint with shell syntax", count: 1, want: `\nETCDCTL_ENDPOINTS='http://h;rm:1' etcdctl`,
		change: func(c *Cluster) { c.Endpoint, c.Alarms = "http://h;rm:1", []Alarm{{"NOSPACE", "a1"}} },
	},
	{
		name: "no quorum", count: 3,
		want: `^bad no-leader.*1 of 3.*#lost-quorum\n.*m2 has not responded for 3 s.*\n` +
			`.*a3 is not connected: connection refused. Its peer URL is http://p:2. Last error: dial`,
		change: func(c *Cluster) {
			c.HasLeader, c.Redundancy = false, &Redundancy{Voters: 3, Live: 1, FailuresTolerated: -1}
			c.Members[1].Absence, c.Members[2].Name = &Absence{For: 3 * time.Second}, ""
			c.Members[2].Absence = &Absence{
				Disconnected: true, Cause: "connection refused", PeerURL: "http://p:2", Error: "dial",
			}
		},
	},
	{
		name: "an election", count: 1, want: `^bad no-leader.*#there-is-no-leader`,
		change: func(c *Cluster) { c.HasLeader = false },
	},
	{
		name: "an unknown alarm", count: 1, want: `^warn alarm.*m1.*#an-unknown-alarm`,
		change: func(c *Cluster) { c.Alarms = []Alarm{{"UNKNOWN", "a1"}} },
	},
	{
		name: "slow disks", count: 2, want: `^bad stalled: m1.*#a-disk-is-slow\nwarn slow: An fsync.*#a-disk-is-slow`,
		change: func(c *Cluster) {
			c.report(0, Stalled("a WAL write is stalled"))
			c.Members[1].Figures.Stages = []Stage{{Name: "persist", Fsync: time.Second}}
		},
	},
	{
		name: "recovery", count: 5, without: "not connected",
		want: `^bad fenced: m1.*\nwarn repairing: m2.*\nwarn mismatch.*\nwarn no-failure.*\nwarn backup: .*m3 is 9 h old`,
		change: func(c *Cluster) {
			c.Redundancy.FailuresTolerated, c.Members[0].Fenced = 0, true
			c.report(0, jobs.Mismatch(true))
			c.Members[1].Repairing, c.Members[1].Absence = true, &Absence{Disconnected: true}
			c.report(2, jobs.Backup(jobs.Job{Interval: time.Hour, Age: 9 * time.Hour, Up: time.Hour}, ""))
		},
	},
	{
		name: "a mailbox at the alert's threshold", count: 1, want: `^bad full-mailbox: Mailbox large`,
		change: func(c *Cluster) {
			c.Members[0].Figures.Mailboxes = []Mailbox{
				{Name: "large", Capacity: 17, Fill: 0.9}, {Name: "small", Capacity: 16, Fill: 1},
			}
		},
	},
	{
		name: "a stuck stage comes before its mailbox", count: 4,
		want: `^bad full-mailbox: Mailbox propose on m1.*\n` +
			`bad slow: persist on m2 has been working on one batch for 2 s.*\n` +
			`bad slow: A message in mailbox persist.*\nwarn slow: m1 has waited over 131 ms for a quorum`,
		change: func(c *Cluster) {
			leader, slow := c.Members[0].Figures, c.Members[1].Figures
			leader.QuorumWait, leader.Mailboxes = 2*SlowAbove, []Mailbox{{Name: "propose", Capacity: 64, Fill: 1}}
			slow.Stages = []Stage{{Name: "persist", InHand: 2 * time.Second}}
			slow.Mailboxes = []Mailbox{{Name: "persist", Capacity: 64, Oldest: 3 * time.Second}}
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
	page, err := os.ReadFile("../../../docs/runbooks.md")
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
	c := healthy()
	if got := Summary(c); got != "The cluster is idle." {
		t.Error(got)
	}
	for _, m := range c.Members {
		m.Figures.Reads, m.Figures.Writes = 10, 500
	}
	c.Members[1].Figures.Stages = []Stage{{Name: "persist", Busy: 0.6}}
	want := "500 writes and 30 reads per second. The busiest stage is persist on m2, at 60 %."
	if got := Summary(c); got != want {
		t.Error(got)
	}
}

func TestSilentPeerIsNotCalledPausedBesideABadPeerCertificate(t *testing.T) {
	found := Assess(Cluster{HasLeader: true, Members: []Member{
		{ID: "1", Conditions: []condition.Condition{condition.PeerCertificate.Warn("Peers would reject it.")}},
		{ID: "2", Absence: &Absence{}},
	}})
	if f := found[0]; strings.Contains(f.Text, "paused") || !strings.HasSuffix(f.Runbook, "reject-a-certificate") {
		t.Errorf("got %+v", f)
	}
}
