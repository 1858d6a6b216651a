//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func restoreMembers(t *testing.T, tool []string, backup string, members []*process.Daemon, flags ...string) {
	t.Helper()
	if slices.Equal(tool, sluiceRestore(t)) { // the members are restored at different times
		flags = append([]string{"--bump-revision=1000000000"}, flags...)
	}
	restoreAsAdvised(t, tool, backup, members, append(flags, newToken)...)
}

// finishRestore restores the members that were left out, and checks the whole cluster.
func finishRestore(t *testing.T, c *process.Cluster, backup string, missed ...*process.Daemon) {
	t.Helper()
	for _, d := range missed {
		d.Kill()
		check(t, os.RemoveAll(d.Dir))
	}
	restoreMembers(t, sluiceRestore(t), backup, missed)
	spawnAll(t, missed...)
	wantKeyNames(t, "kept", c.Members...)
}

func TestEmptyMajorityNeverServesBesideARestoredMember(t *testing.T) {
	t.Parallel()
	backup, _ := twoBackups(t)
	c := newQuickCluster(t, slices.Repeat([]string{testkit.Sluice(t)}, 3)) // the flags keep the old token
	restored, empty := c.Members[0], c.Members[1:]
	restoreMembers(t, sluiceRestore(t), backup, c.Members[:1])
	check(t, restored.Spawn())
	awaitFencePage(t, restored.Peer+"/members", "", 200, restored.Peer)
	for range 2 { // also when a supervisor restarts them
		spawnAll(t, empty...)
		for _, d := range empty {
			awaitExitWith(t, missedRestore, d)
			if d.State().Success() || strings.Contains(d.Log(), "published local member") {
				t.Fatalf("%s was ready, or has reported no failure:\n%s", d.Name, d.Log())
			}
			if !strings.Contains(d.Log(), `"error":"cluster ID mismatch"`) { // Bitnami's start script waits for it
				t.Fatalf("%s has not logged the mismatch:\n%s", d.Name, d.Log())
			}
		}
	}
	finishRestore(t, c, backup, empty...)
}

func TestEmptyMajorityStopsWhenARestoredMemberAppears(t *testing.T) {
	t.Parallel()
	sluice := testkit.Sluice(t)
	backup, _ := twoBackups(t)
	lastWords := map[string]string{sluice: missedRestore, need.Oracle(t).Etcd: "permanently removed"}
	for program, text := range lastWords {
		c := newQuickCluster(t, []string{sluice, program, program}, newToken)
		empty := c.Members[1:]
		spawnAll(t, empty...)
		putRevision(t, connect(t, "", empty...), "misplaced")
		restoreMembers(t, sluiceRestore(t), backup, c.Members[:1])
		check(t, c.Members[0].Spawn())
		for _, d := range empty {
			awaitExitWith(t, text, d)
		}
		finishRestore(t, c, backup, empty...)
		c.Kill()
	}
}

func TestMinorityThatWasRestoredDifferentlyNeverServes(t *testing.T) {
	t.Parallel()
	sluice, tools, ours := testkit.Sluice(t), need.Oracle(t), sluiceRestore(t)
	backup, other := twoBackups(t)
	for name, odd := range map[string]struct {
		majority, file string
		tool, flags    []string
	}{
		"empty":              {majority: sluice},
		"empty beside etcd":  {majority: tools.Etcd},
		"another file":       {sluice, other, ours, nil},
		"another bump":       {sluice, backup, ours, []string{"--bump-revision=5"}},
		"etcdutl":            {sluice, backup, []string{tools.Etcdutl, "snapshot", "restore"}, nil},
		"the former release": {sluice, backup, []string{need.Releases(t)[1], "restore"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			c := newQuickCluster(t, []string{odd.majority, odd.majority, sluice}, newToken)
			restoreMembers(t, ours, backup, c.Members[:2])
			if odd.tool != nil {
				restoreMembers(t, odd.tool, odd.file, c.Members[2:], odd.flags...)
			}
			spawnAll(t, c.Members...)
			awaitExitWith(t, missedRestore, c.Members[2])
			wantKeyNames(t, "kept", c.Members[:2]...)
			finishRestore(t, c, backup, c.Members[2])
		})
	}
}

func TestEmptyEtcdCannotJoinRestoredMembersAsAFounder(t *testing.T) {
	t.Parallel()
	sluice := testkit.Sluice(t)
	backup, _ := twoBackups(t)
	c := newQuickCluster(t, []string{sluice, sluice, need.Oracle(t).Etcd}, newToken)
	restoreMembers(t, sluiceRestore(t), backup, c.Members[:2])
	spawnAll(t, c.Members...)
	wantKeyNames(t, "kept", c.Members[:2]...)
	empty := c.Members[2]
	eventually(t, func(context.Context) error {
		if !hasExited(empty) && !strings.Contains(empty.Log(), "cluster ID mismatch") {
			return fmt.Errorf("etcd was not refused:\n%s", empty.Log())
		}
		return nil
	})
	if strings.Contains(empty.Log(), "published local member") {
		t.Fatal("the empty member was ready")
	}

	empty.Kill() // as a joining member, it receives the database
	check(t, os.RemoveAll(empty.Dir))
	empty.Joining = true
	check(t, empty.Spawn())
	wantKeyNames(t, "kept", empty)
}

func TestRestoredStrayCannotStopAnEstablishedCluster(t *testing.T) {
	t.Parallel()
	sluice := testkit.Sluice(t)
	backup, _ := twoBackups(t)
	c := newQuickCluster(t, []string{sluice, need.Oracle(t).Etcd, sluice}, newToken)
	check(t, c.Start(t.Context()))
	stray := c.Members[2]
	putRevision(t, connect(t, "", stray), "live")
	wantKeyNames(t, "live", c.Members...)
	check(t, stray.Stop())
	check(t, os.RemoveAll(stray.Dir))
	restoreMembers(t, sluiceRestore(t), backup, c.Members[2:])
	check(t, stray.Spawn())
	awaitFencePage(t, stray.Peer+"/members", "", 200, stray.Peer)
	for _, d := range c.Members[:2] {
		check(t, d.Stop())
		check(t, d.Start(t.Context()))
	}
	wantKeyNames(t, "live", c.Members[:2]...)
}

// runningClients are stock clients that have seen writes which the recovery loses.
type runningClients struct {
	reader, writer *clientv3.Client // they make only unary calls, so they never log in again unasked
	watch          clientv3.WatchChan
	kept, lost     *concurrency.Session // their leases were granted before and after the last surviving write
	lock           *concurrency.Mutex   // held by lost
	waiter         chan error           // the result of kept's wait for that lock
	revision       int64                // the highest that they have seen
}

// startRunningClients calls divide after the last write that survives.
func startRunningClients(t *testing.T, c *process.Cluster, divide func()) *runningClients {
	enableAuth(t, c.Members[0])
	root := connect(t, "root", c.Members...)
	r := &runningClients{waiter: make(chan error, 1)}
	var err error
	r.kept, err = concurrency.NewSession(root, concurrency.WithTTL(60))
	check(t, err)
	putRevision(t, root, "kept")
	divide()

	eventually(t, func(ctx context.Context) error { return errOf(root.Get(ctx, "k")) })
	for i := range 40 { // puts the log index and the auth revision of the tokens far ahead
		eventually(t, func(ctx context.Context) error {
			if _, err := root.RoleAdd(ctx, fmt.Sprint("role", i)); !errors.Is(err, rpctypes.ErrRoleAlreadyExist) {
				return err
			}
			return nil
		})
	}
	r.reader, r.writer = connect(t, "root", c.Members...), connect(t, "app", c.Members...)
	r.lost, err = concurrency.NewSession(root, concurrency.WithTTL(10))
	check(t, err)
	r.lock = concurrency.NewMutex(r.lost, "a-lock")
	check(t, r.lock.Lock(bounded(t)))
	go func() { r.waiter <- concurrency.NewMutex(r.kept, "a-lock").Lock(t.Context()) }()
	eventually(t, func(ctx context.Context) error {
		queue, err := root.Get(ctx, "a-lock", clientv3.WithPrefix())
		if err == nil && queue.Count != 2 {
			err = errors.New("nobody waits for the lock yet")
		}
		return err
	})
	r.revision = putRevision(t, root, "lost")
	r.watch = root.Watch(t.Context(), "k", clientv3.WithFromKey(), clientv3.WithRev(r.revision))
	event := awaitValue(t, "event", r.watch)
	check(t, event.Err())
	return r
}

// verify checks that each client has recovered or got an error.
func (r *runningClients) verify(t *testing.T) {
	t.Helper()
	if got := keyNames(t, r.reader); got != "kept" {
		t.Errorf("the keys are %q", got)
	}
	if revision := putRevision(t, r.writer, "k2"); revision <= r.revision {
		t.Errorf("revision %d follows %d", revision, r.revision)
	}
	if response := awaitValue(t, "end of the watch", r.watch); !errors.Is(response.Err(), rpctypes.ErrCompacted) {
		t.Errorf("the watch has received %+v", response)
	}
	awaitValue(t, "end of the lost session", r.lost.Done())
	if guarded, err := r.reader.Txn(bounded(t)).If(r.lock.IsOwner()).Commit(); err != nil || guarded.Succeeded {
		t.Errorf("a write under the lost lock: %v, %v", guarded, err)
	}
	if awaitValue(t, "end of the wait for the lock", r.waiter) == nil {
		t.Error("the waiter has acquired a lock without its key")
	}
	eventually(t, func(ctx context.Context) error { return errOf(r.reader.KeepAliveOnce(ctx, r.kept.Lease())) })
}

func tokenFlag(t *testing.T, kind string) string {
	if kind == "simple" {
		return "--auth-token=simple"
	}
	secret := filepath.Join(t.TempDir(), "secret")
	check(t, os.WriteFile(secret, []byte(strings.Repeat("s", 32)), 0o600))
	return "--auth-token=jwt,sign-method=HS256,priv-key=" + secret
}

func TestClientsRecoverOrFailAfterARestore(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"simple", "jwt"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			c := newQuickCluster(t, []string{testkit.Sluice(t)}, tokenFlag(t, kind))
			check(t, c.Start(t.Context()))
			var backup string
			clients := startRunningClients(t, c, func() { backup = saveSnapshot(t, connect(t, "root", c.Members...)) })
			c.Kill()
			check(t, os.RemoveAll(c.Members[0].Dir))
			restoreCluster(t, sluiceRestore(t), backup, c)
			clients.verify(t)
		})
	}
}

func TestClientsRecoverOrFailAfterAForcedNewCluster(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"simple", "jwt"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, slices.Repeat([]string{testkit.Sluice(t)}, 3)...)
			addFlags(tokenFlag(t, kind), c.Members...)
			check(t, c.Start(t.Context()))
			survivor := c.Members[2]
			clients := startRunningClients(t, c, func() {
				keyNames(t, connect(t, "root", survivor))
				check(t, survivor.Stop())
			})
			c.Kill()
			addFlags(forceFlag, survivor)
			check(t, survivor.Start(t.Context()))
			clients.verify(t)
		})
	}
}

func TestLaterMembersGetTheStateOfAForcedCluster(t *testing.T) {
	t.Parallel()
	sluice, etcd := testkit.Sluice(t), need.Oracle(t).Etcd
	// The survivor's database stays behind its log, so the forced start must apply entries before it bumps.
	c := newQuickCluster(t, []string{sluice, sluice, sluice})
	survivor := c.Members[0]
	usual := survivor.Extra
	addFlags("--backend-batch-interval=1h", survivor)
	addFlags("--raft-unsynced-bytes=0", survivor) // otherwise it can respond before its own WAL has the write
	check(t, c.Start(t.Context()))
	client := connect(t, "", survivor)
	revision := putRevision(t, client, "k")
	unchanged := clientv3.Compare(clientv3.ModRevision("k"), "=", revision)
	check(t, errOf(client.Txn(bounded(t)).If(unchanged).Then(clientv3.OpPut("kept", "v")).Commit()))
	putRevision(t, client, "a") // its append records that the others are committed
	c.Kill()

	c.Members = c.Members[:1]
	survivor.Extra = append(slices.Clip(usual), forceFlag)
	var states []string
	var forced int64
	for range 2 {
		check(t, survivor.Start(t.Context()))
		wantKeyNames(t, "k kept", survivor)
		states, forced = append(states, keysAt(t, client, 0)), compactedAt(t, client)
		survivor.Kill()
	}
	if states[0] != states[1] {
		t.Errorf("a restart with the flag changed %s to %s", states[0], states[1])
	}
	survivor.Extra = usual
	for _, program := range []string{etcd, sluice} { // each of them sends the database once
		startAs(t, survivor, program)
		for _, joiner := range []string{etcd, sluice} {
			d, err := c.Add(bounded(t), joiner, true)
			check(t, err)
			check(t, c.Promote(bounded(t), d))
			if got := putRevision(t, connect(t, "", d), "z"); got <= forced || got >= forced+100 {
				t.Errorf("%s has reached revision %d", joiner, got)
			}
			if got, want := keysAt(t, connect(t, "", d), 0), keysAt(t, client, 0); got != want {
				t.Errorf("%s has %s, want %s", joiner, got, want)
			}
			expectKeyState(t, c, keyState(t, survivor))
			check(t, c.Remove(bounded(t), d))
		}
		check(t, survivor.Stop())
	}
}

func TestClustersWithEqualIDsShareABackupDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := newQuickCluster(t, []string{need.Releases(t)[1]},
		"--backup-dir="+dir, "--backup-interval=100ms", "--backup-keep=1", "--scrub-interval=0")
	d := c.Members[0]
	var foreign []string
	for round := range 3 { // the first data directory is the former release's
		check(t, d.Start(t.Context()))
		client := connect(t, "", d)
		for range 3 + round {
			awaitBackup(t, dir, putRevision(t, client, "kept"))
		}
		var paths []string
		eventually(t, func(context.Context) error {
			paths = backupsIn(t, dir, "")
			if len(paths) != len(foreign)+1 {
				return fmt.Errorf("the backups are %q, want %q and one more", paths, foreign)
			}
			return nil
		})
		check(t, d.Stop())
		paths = backupsIn(t, dir, "")
		if !slices.Equal(paths[:len(foreign)], foreign) {
			t.Fatalf("the backups are %q, want %q first", paths, foreign)
		}
		foreign, d.Program = paths, testkit.Sluice(t)
		if round == 0 {
			giveFlags(c.Members, none)
		}
		check(t, os.RemoveAll(d.Dir))
	}
	restoreCluster(t, sluiceRestore(t), foreign[0], c)
	wantKeyNames(t, "kept", d)
}
