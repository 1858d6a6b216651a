//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

// addLearnerByHand returns the ID of the new learner.
func addLearnerByHand(t *testing.T, client *clientv3.Client, d *process.Daemon) (id uint64) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		_, errAdd := client.MemberAddAsLearner(ctx, []string{d.Peer})
		list, err := client.MemberList(ctx)
		for i := 0; err == nil && i < len(list.Members); i++ {
			if m := list.Members[i]; m.PeerURLs[0] == d.Peer {
				id = m.ID
				return nil
			}
		}
		return fmt.Errorf("%s is not listed: %w", d.Name, errors.Join(errAdd, err))
	})
	return id
}

func TestNobodyJoinsWhoCouldNotReadTheData(t *testing.T) {
	const unverified = "Run: etcdctl member add m2 --learner --peer-urls="
	for name, row := range map[string]struct {
		user, reason string
		prepare      func(t *testing.T, all []*process.Daemon)
	}{
		"password": {"root", unverified, func(*testing.T, []*process.Daemon) {}},
		"client certificates": {"", unverified, func(t *testing.T, all []*process.Daemon) {
			requireClientCertificates(t, pki.NewCA(t, "ca"), all)
		}},
		"self-signed peers": {"root", unverified, func(_ *testing.T, all []*process.Daemon) {
			(&process.Cluster{Members: all}).SecurePeers()
		}},
		"a plaintext port beside a verified one": {"root", unverified, func(t *testing.T, all []*process.Daemon) {
			requirePeerCertificates(t, pki.NewCA(t, "ca"), all)
			giveFlags(all[:1], "--listen-peer-urls="+all[0].Peer+",http://"+need.Address(t))
		}},
		"another token": {"", "--initial-cluster-token differs", func(_ *testing.T, all []*process.Daemon) {
			giveFlags(all[1:], "--initial-cluster-token=other")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all := autoMembers(t, 2)
			row.prepare(t, all)
			if row.user != "" {
				giveFlags(all, rootPasswordFlag(t, password+"\r\n"))
			}
			listFirst(all, 1, all[0])
			spawnAll(t, all...)
			awaitReadyz(t, all[1], row.reason)
			awaitVoters(t, row.user, all[0])

			addLearnerByHand(t, connect(t, row.user, all[0]), all[1])
			awaitVoters(t, row.user, all...)
		})
	}
}

func TestReplacementNeedsTheTokenButNoPeerCertificate(t *testing.T) {
	t.Parallel()
	all := autoMembers(t, 3, rootPasswordFlag(t, password))
	spawnAll(t, all...)
	_, before := awaitVoters(t, "root", all...)
	d := all[0]
	usual, unmounted := d.Extra, d.Dir
	d.Kill()
	d.Dir += "-new"
	giveFlags(all[:1], "--initial-cluster-token=other")
	spawnAll(t, d)
	awaitReadyz(t, d, "--initial-cluster-token differs")

	d.Kill()
	d.Extra = slices.Concat(usual, []string{"--initial-restore=/gone", "--initial-root-password-file=/gone"})
	spawnAll(t, d)
	if _, after := awaitVoters(t, "root", all...); after[0] == before[0] || !slices.Equal(after[1:], before[1:]) {
		t.Errorf("the members %x have become %x, want a new ID for the first one only", before, after)
	}

	d.Kill()
	d.Dir = unmounted
	spawnAll(t, d)
	awaitExitWith(t, "removed", d)
}

func TestPasswordFileMayEndInBlankLinesAndWarnsOfSpaces(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t, auto, rootPasswordFlag(t, password+" \r\n\r\n"))
	testkit.AwaitLog(t, d, "which is part of the password")
	check(t, errOf(connect(t, "", d).Authenticate(bounded(t), "root", password+" ")))
}

func TestStatusNamesAVoterThatWasLeftBehind(t *testing.T) {
	t.Parallel()
	all := autoMembers(t, 3)
	spawnAll(t, all...)
	_, ids := awaitVoters(t, "", all...)
	all[2].Kill()
	all[0].Kill()
	listFirst(all, 2, all[0])
	spawnAll(t, all[0])
	awaitFinding(t, fmt.Sprintf("a-voter-is-not-listed etcdctl member remove %x", ids[2]), "--data-dir", all[0].Dir)
}

func TestMemberFindsAClusterThatHasOutgrownItsList(t *testing.T) {
	t.Parallel()
	all := autoMembers(t, 3)
	listFirst(all, 1, all[0])
	spawnAll(t, all...)
	awaitVoters(t, "", all...)
	putRevision(t, connect(t, "", all[0]), "kept")
	awaitFinding(t, "could found a second cluster", "--data-dir", all[0].Dir)
	loseDisks(t, all[0])
	all[0].Others = []string{"silent=http://" + need.Address(t)} // it then listens for as long as it takes
	spawnAll(t, all[0])
	awaitVoters(t, "", all...)
	wantKeyNames(t, "kept", all[0])
}

func TestBadInitialSettingsNeverGiveAnEmptyCluster(t *testing.T) {
	t.Parallel()
	backup, _ := twoBackups(t)
	content, err := os.ReadFile(backup)
	check(t, err)
	content[len(content)/2] ^= 1
	const from, with = "ETCD_INITIAL_RESTORE=", "ETCD_INITIAL_RESTORE_FLAGS="
	d := autoMembers(t, 1)[0]
	for _, row := range []struct {
		cause   string
		checked bool // by --check-config
		env     []string
	}{
		{"no such file", true, []string{from + backup + "x"}},
		{"use another backup", false, []string{from + writtenFile(t, string(content))}},
		{"--initial-restore: ", false, []string{from + t.TempDir()}},
		{"need an archive", true, []string{from + backup, with + "--to-revision 2"}},
		{"needs --initial-restore", true, []string{with + "--to-revision 2"}},
		{"has no data to continue from", true, []string{"ETCD_FORCE_NEW_CLUSTER=true"}},
		{"is empty", true, []string{"ETCD_INITIAL_ROOT_PASSWORD_FILE=" + writtenFile(t, "\n")}},
	} {
		d.Env = row.env
		spawnAll(t, d)
		awaitExitWith(t, row.cause, d)
		cmd := exec.CommandContext(bounded(t), d.Program, "--check-config", auto, "--data-dir", d.Dir)
		cmd.Env = row.env
		if out, err := cmd.CombinedOutput(); row.checked && (err == nil || !strings.Contains(string(out), row.cause)) {
			t.Errorf("--check-config with %v: %v\n%s", row.env, err, out)
		}
	}
	d.Env, d.Extra = nil, []string{"--initial-restore=" + backup}
	spawnAll(t, d)
	awaitExitWith(t, "needs --initial-cluster-state=auto", d)

	d.Env, d.Extra = []string{from + backup}, []string{auto}
	testkit.Start(t, d)
	if revision := currentRevision(t, connect(t, "", d)); revision <= 1e9 {
		t.Errorf("the revision is %d after a restore", revision)
	}
}

func TestClusterIsFoundedFromAPointOfAnArchive(t *testing.T) {
	u, from := withArchive(t)
	wanted := u.put("kept", "v")
	u.awaitArchived(from, u.put("later", "v"))
	_, archive, _ := strings.Cut(from, "=")
	all := autoMembers(t, 3, "--initial-restore=/only-on-m1", rootPasswordFlag(t, password))
	giveFlags(all[:1], "--initial-restore="+archive, "--initial-restore-flags=--to-revision "+wanted,
		"--archive-url="+archive)
	giveFlags(all[1:], "--archive-url="+archive)
	u.member.Kill()
	spawnAll(t, all...)
	awaitVoters(t, "root", all...)
	for _, d := range all {
		if keys := keyNames(t, connect(t, "root", d)); keys != "kept" {
			t.Errorf("%s has the keys %q", d.Name, keys)
		}
	}
	_, err := connect(t, "root", all[1]).Get(bounded(t), "kept", clientv3.WithRev(2), clientv3.WithSerializable())
	if !errors.Is(err, rpctypes.ErrCompacted) {
		t.Errorf("a read from before the restore: %v", err)
	}

	awaitArchiveEnd(t, all[0], putRevision(t, connect(t, "root", all...), "restored"), archive)
	loseDisks(t, all...)
	spawnAll(t, all...)
	awaitExitWith(t, "--timeline chooses an older one", all[0])
	awaitReadyz(t, all[1], "waits for a response from m1")
	giveFlags(all, "--initial-restore-flags=")
	spawnAll(t, all[0])
	awaitVoters(t, "root", all...)
	if keys := keyNames(t, connect(t, "root", all[1])); keys != "kept restored" {
		t.Errorf("without a target, the restore has the keys %q", keys)
	}
}

func TestSwitchToAutoAndBack(t *testing.T) {
	release := need.Releases(t)[5] // the last one without auto
	for name, older := range map[string]string{"etcd": need.Oracle(t).Etcd, "release": release} {
		roll := func(t *testing.T, members []*process.Daemon, program, state string) {
			for _, d := range members {
				check(t, d.Stop())
				d.Extra = append(slices.DeleteFunc(d.Extra, func(flag string) bool { return flag == auto }), state)
				startAs(t, d, program)
			}
		}
		t.Run("from "+name, func(t *testing.T) {
			t.Parallel()
			c := newQuickCluster(t, []string{older, older, older})
			check(t, c.Start(t.Context()))
			all := c.Members
			client := connect(t, "", all[0])
			putRevision(t, client, "kept")
			backup := saveSnapshot(t, client)
			roll(t, all[1:], testkit.Sluice(t), auto)
			loseDisks(t, all[2])
			spawnAll(t, all[2])
			awaitReadyz(t, all[2], "not every voter runs with "+auto)
			roll(t, all[:1], testkit.Sluice(t), auto)
			awaitVoters(t, "", all...)
			wantKeyNames(t, "kept", all...)

			loseDisks(t, all...)
			giveFlags(all, "--initial-restore="+backup)
			spawnAll(t, all...)
			awaitVoters(t, "", all...)
			wantKeyNames(t, "kept", all...)
		})
		t.Run("back to "+name, func(t *testing.T) {
			t.Parallel()
			all := autoMembers(t, 4)
			three := all[:3]
			listFirst(all, 3, three...)
			all[0].Env = []string{"ETCD_INITIAL_ROOT_PASSWORD_FILE=" + writtenFile(t, password)}
			spawnAll(t, three...)
			awaitVoters(t, "root", three...)
			putRevision(t, connect(t, "root", all[0]), "kept")
			loseDisks(t, all[2])
			spawnAll(t, all[2])
			awaitVoters(t, "root", three...)
			roll(t, three, older, "--initial-cluster-state=existing")

			spawnAll(t, all[3])
			awaitReadyz(t, all[3], "Run: etcdctl member add m4 --learner")
			client := connect(t, "root", all[0])
			id := addLearnerByHand(t, client, all[3])
			eventually(t, func(ctx context.Context) error {
				if _, err := client.MemberPromote(ctx, id); !errors.Is(err, rpctypes.ErrMemberNotLearner) {
					return err
				}
				return nil
			})
			awaitVoters(t, "root", all...)
			for _, d := range all {
				if keys := keyNames(t, connect(t, "root", d)); keys != "kept" {
					t.Errorf("%s has the keys %q", d.Name, keys)
				}
			}
		})
	}
}
