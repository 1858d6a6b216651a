//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// olderCluster describes a cluster of an older etcd. Its test runs in the long form only.
func olderCluster(t *testing.T, release string, size int, flags ...string) *process.Cluster {
	t.Helper()
	t.Parallel()
	return doctorCluster(t, need.Older(t, release).Etcd, size, flags...)
}

func forReleases(t *testing.T, test func(t *testing.T, release string), releases ...string) {
	t.Parallel()
	for _, release := range releases {
		t.Run(release, func(t *testing.T) { test(t, release) })
	}
}

func stopMembers(t *testing.T, members ...*process.Daemon) {
	t.Helper()
	for _, d := range members {
		check(t, d.Stop())
	}
}

// awaitClusterVersion waits until every member reports a cluster version of the given release.
func awaitClusterVersion(t *testing.T, release string, members ...*process.Daemon) {
	t.Helper()
	for _, d := range members {
		eventually(t, func(ctx context.Context) error {
			text, err := requestText(ctx, d, http.MethodGet, "/version")
			if err == nil && !strings.Contains(text, `"etcdcluster":"`+release+".") {
				err = fmt.Errorf("%s reports %s, want cluster version %s", d.Name, text, release)
			}
			return err
		})
	}
}

func requestText(ctx context.Context, d *process.Daemon, method, path string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, d.Client+path, nil)
	if err != nil {
		return "", err
	}
	request.Close = true
	response, err := d.HTTP().Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	return string(text), err
}

// spawnSluice starts Sluice in the place of the stopped member d, which keeps its own program and flags.
func spawnSluice(t *testing.T, d *process.Daemon, flags ...string) *process.Daemon {
	t.Helper()
	trial := *d
	trial.Program, trial.Extra = testkit.Sluice(t), slices.Concat(d.Extra, flags)
	check(t, trial.Spawn())
	t.Cleanup(trial.Kill)
	return &trial
}

// wantRefusal checks that doctor and a start give the same reason and commands, and that neither changes a file. It
// returns doctor's report.
func wantRefusal(t *testing.T, d *process.Daemon, words ...string) string {
	t.Helper()
	report := examine(t, d, 1, words...)
	for _, command := range strings.Split(report, "\n    ")[1:] {
		command, _, _ = strings.Cut(command, "\n")
		words = append(words, "`"+command+"`")
	}
	before := fileStates(t, d.Dir)
	wantExit(t, spawnSluice(t, d, "--max-learners=2", "--auto-repair", "--peer-auto-tls"), words...)
	if after := fileStates(t, d.Dir); !slices.Equal(before, after) {
		t.Fatalf("the refused start changed files:\n%q\n%q", before, after)
	}
	return report
}

// runPrinted runs the commands of the option that mentions phrase in a shell in dir. It runs only those of etcdctl if
// online is set, and only the others if not.
// dir keeps the bump that the first restore of several members has printed.
func runPrinted(t *testing.T, report, phrase, dir string, online bool) {
	t.Helper()
	_, option, found := strings.Cut(report, phrase)
	if !found {
		t.Fatalf("no option with %q in:\n%s", phrase, report)
	}
	option, _, _ = strings.Cut(option, "\n\n")
	for _, line := range strings.Split(option, "\n    ")[1:] {
		if strings.HasPrefix(line, "etcdctl ") == online {
			if strings.HasPrefix(line, "sluice restore") && strings.Contains(option, "--bump-revision") {
				if bump := filepath.Join(dir, "bump"); errOf(os.Stat(bump)) != nil {
					refusal, _ := tryShell(t, dir, line)
					check(t, os.WriteFile(bump, printedBump.Find(refusal), 0o600))
				}
				line += " $(cat bump)"
			}
			runShell(t, dir, line)
		}
	}
}

func runShell(t *testing.T, dir, line string) {
	t.Helper()
	if out, err := tryShell(t, dir, line); err != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
}

func tryShell(t *testing.T, dir, line string) ([]byte, error) {
	const functions = `sluice() { "$SLUICE" "$@"; }; etcdctl() { "$CTL" "$@"; }; `
	cmd := exec.CommandContext(bounded(t), "sh", "-c", functions+line)
	cmd.Dir, cmd.WaitDelay = dir, time.Second
	cmd.Env = append(os.Environ(), "SLUICE="+testkit.Sluice(t), "CTL="+need.Oracle(t).Etcdctl)
	return cmd.CombinedOutput()
}

// migrateAsPrinted follows doctor's advice for a running cluster of an old etcd, and starts Sluice on every member.
// etcdctlFlags are added to the printed etcdctl command.
func migrateAsPrinted(t *testing.T, c *process.Cluster, etcdctlFlags string) {
	t.Helper()
	const phrase = "save a snapshot"
	dir := t.TempDir()
	stopMembers(t, c.Members...)
	report := examine(t, c.Members[0], 1, phrase)
	check(t, c.Start(t.Context()))
	runPrinted(t, strings.Replace(report, "snapshot save", etcdctlFlags+" snapshot save", 1), phrase, dir, true)
	stopMembers(t, c.Members...)
	for _, d := range c.Members {
		runPrinted(t, examine(t, d, 1), phrase, dir, false)
		examine(t, d, 0)
		d.Program = testkit.Sluice(t)
	}
	check(t, c.Start(t.Context()))
}

func wantVoters(t *testing.T, c *process.Cluster) {
	t.Helper()
	for _, d := range c.Members {
		wantDoctorData(t, d)
		list, err := connect(t, "", d).MemberList(bounded(t))
		check(t, err)
		if len(list.Members) != len(c.Members) || slices.ContainsFunc(list.Members, (*pb.Member).GetIsLearner) {
			t.Fatalf("%s lists %v, want %d voters", d.Name, list.Members, len(c.Members))
		}
	}
}

func TestMemberOfAnOldClusterIsRefusedWithoutHarm(t *testing.T) {
	forReleases(t, func(t *testing.T, release string) {
		c := olderCluster(t, release, 3)
		writeForDoctor(t, c)
		awaitClusterVersion(t, release, c.Members...)
		// etcd reports the cluster version before its database has it. A defragmentation commits the database.
		check(t, errOf(connect(t, "", c.Members[1]).Defragment(bounded(t), c.Members[1].Client)))
		stopMembers(t, c.Members[0])
		c.Members[1].Kill()
		wantRefusal(t, c.Members[1], "a cluster of etcd "+release, "no v2 keys")
		check(t, c.Members[1].Start(t.Context()))
		wantRefusal(t, c.Members[0], "a cluster of etcd "+release)
		check(t, c.Members[0].Start(t.Context()))
		wantVoters(t, c)
		awaitClusterVersion(t, release, c.Members...)
	}, "3.4", "3.5")
}

func TestSoleOldMemberMovesFromItsOwnDatabase(t *testing.T) {
	forReleases(t, func(t *testing.T, release string) {
		c := olderCluster(t, release, 1, "--snapshot-count=5")
		d := c.Members[0]
		d.Extra = append(d.Extra, "--wal-dir", filepath.Join(d.Dir, "log"))
		writeForDoctor(t, c)
		stopMembers(t, d)
		report := wantRefusal(t, d, "a cluster of etcd "+release)
		runPrinted(t, report, "own database", t.TempDir(), false)
		old := d.Program
		startAs(t, d, testkit.Sluice(t))
		wantVoters(t, c)

		stopMembers(t, d)
		runShell(t, d.Dir, "rm -r member log && mv member.old member && mv log.old log")
		startAs(t, d, old)
		wantVoters(t, c)
	}, "3.4", "3.5")
}

func TestV2KeysAreNamedAndKept(t *testing.T) {
	t.Parallel()
	for name, flag := range map[string]string{"in a snapshot": "--snapshot-count=10", "in the log": "--max-wals=5"} {
		t.Run(name, func(t *testing.T) {
			c := olderCluster(t, "3.5", 1, flag)
			d := c.Members[0]
			d.Env = []string{"ETCD_ENABLE_V2=true"}
			check(t, d.Start(t.Context()))
			check(t, errOf(requestText(bounded(t), d, http.MethodPut, "/v2/keys/old?value=kept")))
			stopMembers(t, d)
			writeForDoctor(t, c)
			stopMembers(t, d)
			wantRefusal(t, d, "it holds v2 keys")
			check(t, d.Start(t.Context()))
			text, err := requestText(bounded(t), d, http.MethodGet, "/v2/keys/old")
			if !strings.Contains(text, "kept") {
				t.Fatalf("the v2 key is gone: %s, %v", text, err)
			}
		})
	}
}

// restoreWith restores a snapshot of the running cluster c for every member of target, with an old tool.
func restoreWith(t *testing.T, tool string, c, target *process.Cluster) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "backup.db")
	check(t, errOf(testkit.Etcdctl(bounded(t), c.Members[0], "snapshot", "save", file)))
	stopMembers(t, c.Members...)
	for _, d := range target.Members {
		check(t, os.RemoveAll(d.Dir))
		cluster := strings.Join(append([]string{d.Name + "=" + d.Peer}, d.Others...), ",")
		out, err := exec.CommandContext(bounded(t), tool, "snapshot", "restore", file, "--data-dir", d.Dir, "--name",
			d.Name, "--initial-advertise-peer-urls", d.Peer, "--initial-cluster", cluster).CombinedOutput()
		if err != nil {
			t.Fatalf("restore: %v\n%s", err, out)
		}
	}
}

func TestMembersOfAFormerClusterDoNotComeBack(t *testing.T) {
	source := olderCluster(t, "3.4", 3)
	writeForDoctor(t, source)
	c := doctorCluster(t, source.Members[0].Program, 1)
	d := c.Members[0]
	restoreWith(t, need.Older(t, "3.4").Etcdctl, source, c)
	wantRefusal(t, d, "restored by a tool that is too old")
	for _, release := range []string{"3.4", "3.5"} {
		startAs(t, d, need.Older(t, release).Etcd)
		check(t, errOf(connect(t, "", d).Put(bounded(t), "by", release)))
		awaitClusterVersion(t, release, d)
		stopMembers(t, d)
		wantRefusal(t, d, "a cluster of etcd "+release)
	}
	check(t, d.Start(t.Context()))
	wantVoters(t, c)
	migrateAsPrinted(t, c, "")
	wantVoters(t, c)
}

// etcd 3.6 raises the cluster version only if the former members seem to respond, so they keep their URLs here.
func TestFormerMembersThatSurviveAnUpgradeAreFound(t *testing.T) {
	c := olderCluster(t, "3.4", 1)
	d := c.Members[0]
	d.Extra = append(d.Extra, "--initial-cluster-token=former", "--snapshot-count=5")
	writeForDoctor(t, c)
	restoreWith(t, need.Older(t, "3.4").Etcdctl, c, c)
	for _, release := range []string{"3.4", "3.5", "3.6"} {
		d.Program = need.Older(t, release).Etcd
		writeForDoctor(t, c) // a snapshot retires the v2 reads of 3.4's /health, on which 3.6 panics
		awaitClusterVersion(t, release, d)
		stopMembers(t, d)
	}
	runPrinted(t, wantRefusal(t, d, "wrong membership"), "own database", t.TempDir(), false)
	startAs(t, d, testkit.Sluice(t))
	wantVoters(t, c)
}

// addByPromotion adds a voter as kubeadm does. An old learner rejects the requests, so they are retried.
func addByPromotion(t *testing.T, c *process.Cluster) {
	t.Helper()
	d, err := c.Add(t.Context(), c.Members[0].Program, true)
	check(t, err)
	var id uint64
	eventually(t, func(ctx context.Context) (err error) {
		id, err = c.ID(ctx, d)
		return err
	})
	voter := connect(t, "", c.Members[0])
	eventually(t, func(ctx context.Context) error {
		if _, err := voter.MemberPromote(ctx, id); !errors.Is(err, rpctypes.ErrMemberNotLearner) {
			return err
		}
		return nil
	})
	wantDoctorData(t, d)
}

func TestPromotedLearnersStayVoters(t *testing.T) {
	c := olderCluster(t, "3.5", 1)
	writeForDoctor(t, c)
	for range 2 {
		addByPromotion(t, c)
	}
	stopMembers(t, c.Members...)
	wantRefusal(t, c.Members[0], "a cluster of etcd 3.5")
	check(t, c.Start(t.Context()))
	migrateAsPrinted(t, c, "")
	wantVoters(t, c)
}

func TestRestoreByAnOldToolIsCarriedOverOrRefused(t *testing.T) {
	t.Parallel()
	etcdctl, etcdutl := need.Older(t, "3.4").Etcdctl, need.Older(t, "3.5").Etcdutl
	source := doctorCluster(t, testkit.Sluice(t), 1)
	writeForDoctor(t, source)
	restoreWith(t, etcdctl, source, source) // with the same members, the database is right
	examine(t, source.Members[0], 0)
	check(t, source.Start(t.Context()))
	wantVoters(t, source)

	c := doctorCluster(t, testkit.Sluice(t), 1)
	restoreWith(t, etcdutl, source, c)
	examine(t, c.Members[0], 0)
	check(t, c.Start(t.Context()))
	wantVoters(t, c)

	three := doctorCluster(t, testkit.Sluice(t), 3)
	restoreWith(t, etcdctl, c, three)
	dir := t.TempDir()
	for _, d := range three.Members {
		runPrinted(t, wantRefusal(t, d, "restored by a tool that is too old"), "same data", dir, false)
	}
	check(t, three.Start(t.Context()))
	wantVoters(t, three)
}

func TestOldPeersAreNotJoined(t *testing.T) {
	forReleases(t, func(t *testing.T, release string) {
		c := olderCluster(t, release, 3)
		wantNoDirectory := func(d *process.Daemon) {
			wantExit(t, spawnSluice(t, d), "runs etcd "+release, "sluice restore")
			if _, err := os.Stat(d.Dir); !os.IsNotExist(err) {
				t.Fatalf("the refused start has created %s: %v", d.Dir, err)
			}
		}
		early := *c.Members[2]
		early.Dir += "-early"
		waiting := spawnSluice(t, &early)
		eventually(t, func(context.Context) error { return errOf(os.Stat(filepath.Join(early.Dir, "admin.sock"))) })
		check(t, c.Members[0].Spawn())
		check(t, c.Members[1].Start(t.Context()))
		wantExit(t, waiting, "runs etcd "+release)

		wantNoDirectory(c.Members[2])
		check(t, c.Members[2].Start(t.Context()))
		added, err := c.Announce(t.Context(), c.Members[0].Program, false)
		check(t, err)
		wantNoDirectory(added)
		check(t, added.Start(t.Context()))
		awaitClusterVersion(t, release, c.Members...)
	}, "3.4", "3.5")
}

// describeData lists the keys with their revisions, the leases, the users and the roles.
func describeData(t *testing.T, d *process.Daemon) (lines []string) {
	t.Helper()
	c, ctx := connect(t, "root", d), bounded(t)
	keys, err := c.Get(ctx, "", clientv3.WithPrefix())
	check(t, err)
	lines = append(lines, fmt.Sprint(keys.Kvs))
	leases, err := c.Leases(ctx)
	check(t, err)
	for _, lease := range leases.Leases {
		r, err := c.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())
		check(t, err)
		lines = append(lines, fmt.Sprintf("lease %x of %d s: %q", r.ID, r.GrantedTTL, r.Keys))
	}
	users, err := c.UserList(ctx)
	check(t, err)
	for _, name := range users.Users {
		r, err := c.UserGet(ctx, name)
		check(t, err)
		lines = append(lines, fmt.Sprint("user ", name, r.Roles))
	}
	roles, err := c.RoleList(ctx)
	check(t, err)
	for _, name := range roles.Roles {
		r, err := c.RoleGet(ctx, name)
		check(t, err)
		if name != "root" { // later releases show its implied permission
			lines = append(lines, fmt.Sprint("role ", name, r.Perm))
		}
	}
	slices.Sort(lines)
	return lines
}

func TestRestoreKeepsKeysLeasesUsersAndRoles(t *testing.T) {
	forReleases(t, func(t *testing.T, release string) {
		c := olderCluster(t, release, 3)
		writeForDoctor(t, c)
		enableAuth(t, c.Members[0])
		app := connect(t, "app", c.Members[0])
		for i := range int64(3) {
			lease, err := app.Grant(bounded(t), 3600+i)
			check(t, err)
			check(t, errOf(app.Put(bounded(t), fmt.Sprint("leased", i), "v", clientv3.WithLease(lease.ID))))
		}
		check(t, errOf(app.Delete(bounded(t), "k3")))
		check(t, errOf(app.Compact(bounded(t), 10, clientv3.WithCompactPhysical())))
		want := describeData(t, c.Members[0])

		migrateAsPrinted(t, c, "--user root:"+password)
		for _, d := range c.Members {
			if got := describeData(t, d); !slices.Equal(got, want) {
				t.Fatalf("%s has\n%q\nwant\n%q", d.Name, got, want)
			}
			app := connect(t, "app", d)
			check(t, errOf(app.Get(bounded(t), "k1")))
			if _, err := app.Get(bounded(t), "z"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
				t.Errorf("a forbidden read through %s: %v", d.Name, err)
			}
		}
		awaitClusterVersion(t, "3.7", c.Members...)
	}, "3.4", "3.5")
}

func TestRollingSwapAndBackUnderLoad(t *testing.T) {
	forReleases(t, func(t *testing.T, release string) {
		t.Parallel()
		etcd := need.Oracle(t).Etcd
		if release != "3.7" {
			etcd = need.Older(t, release).Etcd
		}
		c := startCluster(t, etcd, etcd, etcd)
		enableAuth(t, c.Members[0])
		l := startLoad(t, c)
		swap := func(program string) {
			for _, d := range c.Members {
				l.awaitProgress()
				stopMembers(t, d)
				examine(t, d, 0)
				startAs(t, d, program)
				makeLeader(t, "root", c, d)
			}
		}
		swap(testkit.Sluice(t))
		awaitClusterVersion(t, "3.7", c.Members...)
		if release != "3.7" {
			downgrade(t, c, release)
		}
		swap(etcd)
		l.awaitProgress()
		l.verify()
		awaitClusterVersion(t, release, c.Members...)
	}, "3.6", "3.7")
}

// downgrade lowers the cluster version and waits until every member's storage has followed.
func downgrade(t *testing.T, c *process.Cluster, release string) {
	t.Helper()
	for _, action := range []string{"validate", "enable"} {
		check(t, errOf(testkit.Etcdctl(bounded(t), c.Members[0], "--user=root:"+password, "downgrade", action, release)))
	}
	for _, d := range c.Members {
		client := connect(t, "root", d)
		eventually(t, func(ctx context.Context) error {
			status, err := client.Status(ctx, d.Client)
			if err == nil && status.StorageVersion != release+".0" {
				err = fmt.Errorf("%s has storage version %s", d.Name, status.StorageVersion)
			}
			return err
		})
	}
}

// The log of a cluster that was upgraded recently still has entries of 3.5, and a member that joins receives them.
func TestClusterUpgradedFromAnOldReleaseIsTakenOver(t *testing.T) {
	c := olderCluster(t, "3.5", 1)
	writeForDoctor(t, c)
	addByPromotion(t, c)
	for i, d := range c.Members {
		stopMembers(t, d)
		startAs(t, d, need.Older(t, "3.6").Etcd)
		if i == 0 {
			stopMembers(t, d)
			wantRefusal(t, d, "a cluster of etcd 3.5")
			check(t, d.Start(t.Context()))
		}
	}
	awaitClusterVersion(t, "3.6", c.Members...)
	check(t, errOf(c.Add(t.Context(), testkit.Sluice(t), false)))
	wantVoters(t, c)
	for _, d := range c.Members[:2] {
		stopMembers(t, d)
		examine(t, d, 0)
		startAs(t, d, testkit.Sluice(t))
	}
	wantVoters(t, c)
}

// A restored cluster keeps the version of its backup while one member has never run.
func TestRestoredClusterWithAnOldVersionIsNotRefused(t *testing.T) {
	source := olderCluster(t, "3.5", 1)
	writeForDoctor(t, source)
	c := doctorCluster(t, "", 3, "--snapshot-count=5")
	restoreWith(t, need.Oracle(t).Etcdutl, source, c)
	c.Members = c.Members[:2]
	for _, program := range []string{need.Oracle(t).Etcd, need.FirstRelease(t), testkit.Sluice(t)} {
		for _, d := range c.Members {
			examine(t, d, 0)
			d.Program = program
		}
		writeForDoctor(t, c)
		awaitClusterVersion(t, "3.5", c.Members...)
		c.Kill()
	}
}
