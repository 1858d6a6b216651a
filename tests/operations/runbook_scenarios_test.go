//go:build integration || long

package operations

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

const replaceRunbook = "Replace a member"

// runbookScenarios bring a cluster into the state that a runbook describes, follow it, and check the outcome.
var runbookScenarios = map[string]func(*testing.T, *operator){
	"Runbooks":                showStatus,
	"A member does not start": diagnoseDamagedLog,
	"A member is fenced":      repairTwice,
	replaceRunbook:            replaceDamagedMember,
	"One voter is dead and another is fenced": shrinkAndGrow,
	"Lost quorum":                   recoverLostQuorum,
	"Restore a cluster":             restoreWholeCluster,
	"Go back to volume snapshots":   goBackToVolumeSnapshots,
	"A mismatch without a majority": resolveMismatch,
	"Backups are failing":           backUpByHand,
	"The archive is behind":         listArchive,
	"The archive needs attention":   takeArchiveBase,
	"NOSPACE":                       endNoSpace,
	"Requests are slow":             askForAdvice,
	"A disk is slow":                moveLeader,
	"Leases expire late":            raiseRevokeRate,
}

// runbooksWithoutCommands only explain a state, or refer to other runbooks.
var runbooksWithoutCommands = []string{
	"A repair is stuck", "No failure tolerated", "Scrubs are overdue", "A volume is nearly full",
	"A member is down", "There is no leader", "An unknown alarm", "Requests are rejected",
	"Responses do not reach a client",
	"The leader waits for its followers", "Watchers are behind", "A read view is held", "A clock is wrong",
	"Connections are near the limit", "A certificate expires or does not load", "Log lines or spans are dropped",
	"A setting is ignored", "A prefix quota is full", "Settings differ between members",
	"A peer URL matches no listener", "A member is behind", "History is compacted early",
	"A value has changed", "Two members are not connected", "An endpoint fails or belongs to another cluster",
	"Peers would reject a certificate", "Audit lines are lost", "Add a removed member back", "A member waits to join",
	"A voter is not listed", "There is a notice", "The root password is lost", "The cluster would not come back",
	"A member keeps restarting", "The leader keeps changing", "New clients cannot connect",
	"Two clusters have the same ID", "A slow leader has handed over",
	// The groups:
	"Members and quorum", "Space and alarms", "Load", "Backups and damage", "Configuration and logs",
}

// startCluster starts members that hold the key kept. All but the first have a --wal-dir.
func (o *operator) startCluster(size int, flags ...string) *process.Cluster {
	t := o.t
	c := newCluster(t, slices.Repeat([]string{testkit.Sluice(t)}, size)...)
	for i, d := range c.Members {
		d.Extra = slices.Concat(d.Extra, []string{"--strict-reconfig-check=true"}, flags)
		if i > 0 {
			d.Extra = append(d.Extra, "--wal-dir", d.Dir+"-wal")
		}
	}
	check(t, c.Start(t.Context()))
	putRevision(t, connect(t, "", c.Members...), "kept")
	wantKeyNames(t, "kept", c.Members...)
	o.healthy = c.Members
	return c
}

// wantRecovered checks that exactly these members vote, and that they agree on these keys.
func wantRecovered(t *testing.T, keys string, members ...*process.Daemon) {
	t.Helper()
	wantKeyNames(t, keys, members...)
	expectMembership(t, members[0], members)
	putRevision(t, connect(t, "", members...), "a-write")
	eventually(t, func(context.Context) error {
		for _, d := range members[1:] {
			if got, want := keyState(t, d), keyState(t, members[0]); got != want {
				return fmt.Errorf("%s has %s, want %s", d.Name, got, want)
			}
		}
		return nil
	})
}

// replaceByHand follows the runbook for a cluster without auto. id is empty for a member that was removed.
func (o *operator) replaceByHand(d *process.Daemon, id string) {
	page, blocks := o.page, o.page[replaceRunbook]
	defer func() { o.page = page }()
	commands := slices.DeleteFunc(slices.Concat(blocks[0][:len(blocks[0])-1], blocks[1]), func(line string) bool {
		return id == "" && strings.Contains(line, "unless it was removed")
	})
	o.page = map[string][]block{replaceRunbook: {1: commands}}
	o.want(o.follow(replaceRunbook, 1, d, words{"ID": id}), id)
}

// addBack adds removed members to the healthy ones.
func (o *operator) addBack(members ...*process.Daemon) {
	for _, d := range members {
		d.Kill()
		if slices.Contains(d.Extra, auto) {
			o.follow(replaceRunbook, 0, d, nil)
		} else {
			o.replaceByHand(d, "")
		}
		o.healthy = append(slices.Clip(o.healthy), d)
		keyNames(o.t, connect(o.t, "", d))
	}
}

func showStatus(_ *testing.T, o *operator) {
	c := o.startCluster(3)
	o.healthy = c.Members[:1]
	o.want(o.run(0, c.Members[0], nil), c.Endpoints()...)
}

func diagnoseDamagedLog(t *testing.T, o *operator) {
	c := o.startCluster(3)
	d := c.Members[1]
	client := connect(t, "", d)
	for i := range 20 {
		eventually(t, func(ctx context.Context) error {
			return errOf(client.Put(ctx, fmt.Sprint("k", i), strings.Repeat("v", 500)))
		})
	}
	check(t, d.Stop())
	punchLog(t, walDirOf(d))
	if d.Start(t.Context()) == nil {
		t.Fatal("the damaged member has started")
	}
	o.exitCode = 1
	followAdvice(t, d, o.run(0, d, nil), "replace this member")
}

func repairTwice(t *testing.T, o *operator) {
	c := newRepairCluster(t, "--scrub-interval=300ms").start()
	d := c.Members[2]
	o.healthy = c.Members[:2]
	for range 2 {
		c.stopAndDamage(d)
		check(t, d.Spawn())
		c.awaitLog(d, repairedLine, 1)
		awaitWrite(t, d)
		o.run(0, d, nil)
	}
	expectKeyState(t, c.Cluster, keyState(t, d))
}

func replaceDamagedMember(t *testing.T, o *operator) {
	for i, state := range []string{"--initial-cluster-state=new", auto} {
		c := o.startCluster(3, state)
		d := c.Members[i]
		id := o.memberID(d)
		check(t, d.Stop())
		zeroDataPages(t, d)
		o.healthy = slices.Delete(slices.Clone(c.Members), i, i+1)
		wantKeyNames(t, "kept", o.healthy...)
		if state == auto {
			o.run(0, d, nil)
		} else {
			o.replaceByHand(d, id)
		}
		wantRecovered(t, "kept", c.Members...)
		c.Kill()
	}
}

func shrinkAndGrow(t *testing.T, o *operator) {
	c := o.startCluster(3)
	healthy, dead, fenced := c.Members[0], c.Members[1], c.Members[2]
	given := words{"FILE": "saved.db", "DEAD_ID": o.memberID(dead), "FENCED_ID": o.memberID(fenced)}
	stopAndFence(t, fenced)
	dead.Kill()
	check(t, fenced.Spawn())
	awaitFencedProbe(t, fenced)
	putRevision(t, connect(t, "", healthy), "later")
	o.healthy = c.Members[:1]
	o.run(0, healthy, given)
	awaitValue(t, "exit of the fenced member", fenced.Exited())
	o.addBack(dead, fenced)
	wantRecovered(t, "kept later", c.Members...)
}

// deposeLeader stops a leader whose log ends with many entries that no other member has.
func deposeLeader(t *testing.T, c *process.Cluster) {
	const entries = 80
	leader, others := c.Members[0], c.Members[1:]
	usual := leader.Extra
	check(t, leader.Stop())
	addFlags("--election-timeout=50000", leader) // it must not step down before it has appended them
	check(t, leader.Start(t.Context()))
	leader.Extra = usual
	client := connect(t, "", leader)
	makeLeader(t, "", c, leader)
	keyNames(t, client)
	for _, d := range others {
		d.Kill()
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for i := range entries {
		go func() { _, _ = client.Put(ctx, fmt.Sprint("unacknowledged", i), "v") }()
	}
	log, err := os.Open(filepath.Join(walDirOf(leader), "0000000000000000-0000000000000000.wal"))
	check(t, err)
	defer func() { check(t, log.Close()) }()
	eventually(t, func(context.Context) error {
		head := make([]byte, 64<<10)
		_, err := log.ReadAt(head, 0)
		if n := bytes.Count(head, []byte("unacknowledged")); n < entries {
			return errors.Join(err, fmt.Errorf("the leader has appended %d entries", n))
		}
		return nil
	})
	leader.Kill()
	spawnAll(t, others...)
}

func recoverLostQuorum(t *testing.T, o *operator) {
	c := o.startCluster(5)
	deposeLeader(t, c)
	deposed, follower := c.Members[0], c.Members[1]
	putRevision(t, connect(t, "", follower), "later")
	for _, d := range c.Members[2:] {
		d.Kill()
	}
	check(t, follower.Stop())

	reported := func(d *process.Daemon, label string) int {
		report := o.run(0, d, nil)
		match := regexp.MustCompile(label + ` (\d+)`).FindStringSubmatch(report)
		if match == nil {
			t.Fatalf("no %q in:\n%s", label, report)
		}
		n, err := strconv.Atoi(match[1])
		check(t, err)
		return n
	}
	rank := func(d *process.Daemon) int { return reported(d, "Survivor rank:") }
	if reported(deposed, "last entry") <= reported(follower, "last entry") {
		t.Fatal("the deposed leader does not have the longer log")
	}
	if rank(deposed) >= rank(follower) {
		t.Fatalf("the deposed leader has rank %d, the follower %d", rank(deposed), rank(follower))
	}
	// Each survivor is forced, to see that it keeps exactly what its rank says.
	for _, survivor := range []struct {
		*process.Daemon
		keys string
	}{{deposed, "kept"}, {follower, "kept later"}} {
		d, kept := survivor.Daemon, rank(survivor.Daemon)
		o.run(1, d, nil)
		wantKeyNames(t, survivor.keys, d)
		testkit.AwaitLog(t, d, fmt.Sprintf(`"commit-index":%d}`, kept+4)) // after the four removals
		check(t, d.Stop())
		copied := &process.Daemon{Dir: t.TempDir()}
		check(t, os.Rename(filepath.Join(d.Dir, "member.copy"), filepath.Join(copied.Dir, "member")))
		copied.Name, copied.Peer, copied.Client = d.Name, d.Peer, d.Client
		if rank(copied) != kept {
			t.Errorf("the copy of %s has rank %d, want %d", d.Name, rank(copied), kept)
		}
	}
	addFlags(auto, c.Members...)
	check(t, follower.Start(t.Context()))
	o.healthy = []*process.Daemon{follower}
	o.addBack(deposed, c.Members[2])
	wantRecovered(t, "kept later", o.healthy...)
}

func restoreWholeCluster(t *testing.T, o *operator) {
	c := o.startCluster(3)
	first := c.Members[0]
	client := connect(t, "", first)
	given := words{
		"FILE": saveSnapshot(t, client), "TOKEN": "second",
		"INITIAL_CLUSTER": strings.Join(append([]string{first.Name + "=" + first.Peer}, first.Others...), ","),
	}
	putRevision(t, client, "lost")
	c.Kill()
	for _, d := range c.Members {
		o.run(0, d, given)
	}
	wantRecovered(t, "kept", c.Members...)

	putRevision(t, client, "lost")
	c.Kill()
	scratch := &process.Daemon{Name: first.Name, Dir: t.TempDir(), Peer: first.Peer, Others: first.Others}
	refusal, _ := restoreCommand(t, sluiceRestore(t), given["FILE"], scratch, newToken).CombinedOutput()
	given["TOKEN"] += " " + string(printedBump.Find(refusal))
	clusterID := regexp.MustCompile(`new cluster [0-9a-f]+\.`).FindString(o.run(1, first, given))
	if clusterID == "" {
		t.Fatal("the restore has printed no cluster ID")
	}
	for _, d := range c.Members[1:] {
		o.want(o.run(1, d, given), clusterID)
	}
	for _, d := range c.Members {
		o.run(2, d, nil)
	}
	wantRecovered(t, "kept", c.Members...)
}

func resolveMismatch(t *testing.T, o *operator) {
	c := o.startCluster(3, "--scrub-interval=0")
	trusted, damaged := c.Members[0], c.Members[1:]
	const value = "the right value"
	client := connect(t, "", trusted)
	eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, "kept", value)) })
	for _, d := range damaged {
		keyNames(t, connect(t, "", d))
		scrubReplace(t, d, value, d.Name)
	}
	c.Kill()
	for _, d := range c.Members {
		voidSum(t, d)
	}
	addFlags("--feature-gates=CompactHashCheck=true", c.Members...) // otherwise, their starts would fence them
	addFlags("--scrub-interval=300ms", c.Members...)
	check(t, c.Start(t.Context()))
	makeLeader(t, "", c, damaged[0])
	eventually(t, func(context.Context) error {
		if !strings.Contains(damaged[0].Log(), "scrub found a mismatch") {
			return errors.New("no mismatch was logged")
		}
		return nil
	})

	ids := map[*process.Daemon]string{}
	for _, d := range c.Members {
		ids[d] = o.memberID(d)
		o.run(0, d, nil)
		text, err := os.ReadFile(filepath.Join(o.home, d.Name+".txt"))
		check(t, errors.Join(err, errOf(os.Stat(filepath.Join(o.home, d.Name+".db")))))
		if strings.Contains(string(text), value) != (d == trusted) {
			t.Fatalf("%s has listed %q", d.Name, text)
		}
	}
	o.run(1, trusted, words{"TRUSTED_ID": ids[trusted]})
	o.healthy = c.Members[:1]
	for _, d := range damaged {
		check(t, d.Stop())
		o.replaceByHand(d, ids[d])
		wantKeyNames(t, "kept", d)
	}
	wantRecovered(t, "kept", c.Members...)
}

func backUpByHand(t *testing.T, o *operator) {
	notADirectory := filepath.Join(o.home, "backups")
	check(t, os.WriteFile(notADirectory, nil, 0o600))
	d := o.startCluster(1, "--backup-dir="+notADirectory).Members[0]
	awaitMetric(t, d, "sluice_backup_failures_total", 1)
	o.run(0, d, words{"FILE": "saved.db"})
	restored := newCluster(t, testkit.Sluice(t))
	restoreCluster(t, sluiceRestore(t), filepath.Join(o.home, "saved.db"), restored)
	wantKeyNames(t, "kept", restored.Members...)
}

func listArchive(t *testing.T, o *operator) {
	archive := t.TempDir()
	d := o.startCluster(1, "--archive-url="+archive).Members[0]
	awaitMetric(t, d, "sluice_archive_bases_total", 1)
	o.want(o.run(0, d, words{"URL": archive}), "LAST REVISION")
}

func takeArchiveBase(t *testing.T, o *operator) {
	archive := t.TempDir()
	d := o.startCluster(1, "--archive-url="+archive).Members[0]
	awaitMetric(t, d, "sluice_archive_bases_total", 1)
	o.want(o.run(0, d, words{"URL": archive}), "The base snapshot is archived")
	awaitMetric(t, d, "sluice_archive_bases_total", 2)
}

func endNoSpace(t *testing.T, o *operator) {
	const listAlarms, shrink, deleteKeys, disarm = 0, 1, 2, 3
	c := o.startCluster(3, fmt.Sprint("--quota-backend-bytes=", smallQuota))
	d, client := c.Members[0], connect(t, "", c.Members...)
	wantAlarm := func() {
		eventually(t, func(context.Context) error {
			if !strings.Contains(o.run(listAlarms, d, nil), "NOSPACE") {
				return errors.New("no alarm is listed")
			}
			return nil
		})
	}
	countShrunk := func() (n int) {
		o.run(shrink, d, nil)
		for _, member := range c.Members {
			status, err := client.Status(bounded(t), member.Client)
			check(t, err)
			if status.DbSize < smallQuota/2 {
				n++
			}
		}
		return n
	}
	shrinkAndDisarm := func() {
		for ctx, n := bounded(t), 0; n < len(c.Members); {
			n = countShrunk()
			if n == 0 || ctx.Err() != nil {
				t.Fatalf("%d databases have shrunk", n)
			}
		}
		o.run(disarm, d, nil)
		awaitWritable(t, c.Members...)
		wantRecovered(t, "k kept overwritten", c.Members...)
	}

	eventually(t, func(ctx context.Context) (err error) { // fills the database with history
		for err == nil {
			_, err = client.Put(ctx, "overwritten", fillValue)
		}
		if errors.Is(err, rpctypes.ErrNoSpace) {
			return nil
		}
		return err
	})
	wantAlarm()
	shrinkAndDisarm()

	fillToQuota(t, client)
	wantAlarm()
	for range 2 { // the second time, the revision is compacted already
		if countShrunk() > 0 {
			t.Fatal("a database has shrunk although its keys are live")
		}
	}
	o.run(deleteKeys, d, words{"PREFIX": "fill/"})
	shrinkAndDisarm()
}

func askForAdvice(_ *testing.T, o *operator) {
	o.want(o.run(0, o.startCluster(1).Members[0], nil), "Advice: ")
}

func moveLeader(t *testing.T, o *operator) {
	c := o.startCluster(3)
	leader, err := c.Leader(bounded(t))
	check(t, err)
	fast := c.Members[(slices.Index(c.Members, leader)+1)%3]
	id := o.memberID(fast)
	o.want(o.run(0, leader, words{"FAST_ID": id}), "to "+id)
}

func raiseRevokeRate(t *testing.T, o *operator) {
	d := o.startCluster(1).Members[0]
	o.run(0, d, nil)
	d.Kill()
	o.start(d, "sluice \"$@\"")
	wantKeyNames(t, "kept", d)
	o.want(o.execute("sluice tune --data-dir "+d.Dir+" revoke-rate", "retry"), "10000", "saved")
}
