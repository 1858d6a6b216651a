package browser

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/bench/programs"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

// fault is one thing that an operator must hear about.
type fault struct {
	name string
	// covers lists the settings (--name) and the faults of tests/outage (outage:name) that fail like this.
	covers      string
	kind, alert string        // of the finding, and the alert's name; none if only sluice status can know
	text        string        // a part of the finding, if it matters
	pageKind    string        // if the page shows another kind
	own         bool          // only the last member's own status can have the finding
	after       time.Duration // that the fault must last before it is shown, beyond a few seconds
	slow        bool          // it needs -all-faults
	inject      injection
}

// injection starts a fault and returns the function that ends it.
type injection func(*testing.T, *lab) (end func())

// withoutRow says why some subjects have no fault in the table.
var withoutRow = map[string]string{
	"--discovery-cert --discovery-key --discovery-cacert": "used only before a cluster exists; the start fails",
	"--initial-root-password-file":                        "used only before a cluster exists; the start fails",
	"outage:stopped outage:rolling-restart outage:paused": "planned, and over in seconds",
	"outage:sync-15ms outage:sync-40ms":                   "a working disk; the advice names it if it limits the load",
	"outage:client-slow":                                  "it delays only that client; once it stalls, there is a row",

	"outage:links-recover":                                 "a lost quorum while it lasts, which has a row",
	"outage:leases outage:lease-queries outage:lease-soak": "a frozen member, which has a row, under a load",
	"outage:cancelled-call outage:large-writers":           "clients that a member serves as usual",
	"outage:monitor-leak outage:watchers-leave":            "clients that a member serves as usual",
}

func faults() []fault {
	list := []fault{
		{
			name: "a member is dead", kind: "unreachable", alert: "SluiceMemberDown", inject: kill(2),
			// An error of a stage stops the member, and so does a directory that it cannot use.
			covers: "outage:killed outage:directory-copied --data-dir --wal-dir",
		},
		{
			name: "backups fail", covers: "--backup-dir", kind: "backup", alert: "SluiceBackupFailing", slow: true,
			inject: func(t *testing.T, l *lab) func() { return l.replace(t, "backup-dir", "") },
		},
		{name: "backups have never worked", kind: "backup", alert: "SluiceBackupFailing", inject: blockFirstBackup},
		{
			name: "a prefix is nearly full", kind: "prefix-quota", alert: "SluicePrefixQuotaNearlyFull", slow: true,
			inject: func(t *testing.T, l *lab) func() { return l.addJobs(t, 8) },
		},
		{name: "a quota rejects writes", kind: "prefix-quota", alert: "SluicePrefixQuotaExceeded", inject: exceedQuota},
		{name: "a member lacks the rules", kind: "settings-differ", alert: "SluiceSettingsDiffer", inject: dropRules},
	}
	for _, f := range slices.Concat(slowFaults(), conditionFaults(), credentialFaults()) {
		f.slow = true
		list = append(list, f)
	}
	return list
}

func slowFaults() []fault {
	return []fault{
		{name: "a member is frozen", covers: "outage:frozen", kind: "unreachable", alert: "SluiceMemberDown", inject: freeze},
		{
			name: "a member is cut off", covers: "outage:link-cut outage:cannot-join",
			kind: "unreachable", alert: "SluiceNoLeader",
			inject: func(_ *testing.T, l *lab) func() { l.Links.Isolate(l.last.Name); return l.Links.Heal },
		},
		{
			name: "a member cannot be dialled", covers: "outage:link-one-way outage:cannot-be-dialled",
			kind: "unreachable", alert: "SluicePeerUnreachable",
			inject: func(_ *testing.T, l *lab) func() { l.Links.Cut("", l.last.Name); return l.Links.Heal },
		},
		{name: "the quorum is lost", kind: "no-leader", alert: "SluiceNoLeader", inject: kill(1, 2)},
		{
			name: "the page's member is dead", kind: "unreachable", pageKind: "silent", alert: "SluiceMemberDown",
			inject: kill(0, 1),
		},
		{name: "the links are slow", covers: "outage:link-slow", kind: "slow", alert: "SluiceQuorumSlow", inject: delayLinks},
		{
			name: "a disk is slow", covers: "outage:sync-1200ms outage:sync-stalled", kind: "slow", alert: "SluiceFsyncSlow",
			inject: func(_ *testing.T, l *lab) func() {
				l.delaySyncs(1200 * time.Millisecond)
				return func() { l.delaySyncs(0) }
			},
		},
		{
			name: "snapshots do not arrive", covers: "outage:snapshot-broken outage:snapshot-refused",
			kind: "behind", alert: "SluiceMemberBehind", after: 10 * time.Second, inject: refuseSnapshots,
		},
		{
			name: "a volume is low", covers: "outage:volume-nearly-full outage:volume-full",
			kind: "volume", alert: "SluiceVolumeLow", inject: restartWith(hugeReserve),
		},
		{
			name: "there is no room to defragment", kind: "defrag", alert: "SluiceDefragPostponed",
			inject: blockDefrag,
		},
		{
			name: "history is compacted early", kind: "early-compaction",
			alert: "SluiceCompactingEarly", slow: true, inject: nearQuota,
		},
		{
			name: "NOSPACE", kind: "alarm", alert: "SluiceNoSpaceAlarm",
			inject: raise(pb.AlarmType_NOSPACE),
		},
		{
			name: "CORRUPT", kind: "alarm", alert: "SluiceCorruptAlarm",
			inject: raise(pb.AlarmType_CORRUPT),
		},
		{
			name: "a member is fenced", covers: "outage:database-damaged",
			kind: "fenced", alert: "SluiceMemberFenced", inject: fence,
		},
		{name: "a value has changed", kind: "changed-value", alert: "SluiceMemberFenced", inject: changeValue},
		{
			name: "writes are rejected", covers: "outage:burst", kind: "rejecting", alert: "SluiceRequestsRefused",
			inject: flood,
		},
		{
			name: "a watcher does not read", covers: "outage:client-stalled", kind: "watchers", alert: "SluiceWatchersBehind",
			inject: stallWatcher,
		},
		{
			name: "TLS is turned on for a stored plain URL", kind: "peer-url", own: true, pageKind: "unreachable",
			alert: "SluicePeerURLMismatch", inject: securePeer,
		},
		{
			name: "a member has no archive", kind: "settings-differ", alert: "SluiceSettingsDiffer",
			inject: restartWith("--archive-url="),
		},
		{
			name: "the source of a restore is still set", kind: "unrestorable", alert: "SluiceWarning",
			inject: restartWith("--initial-cluster-state=auto", "--initial-restore=old.db"),
		},
		{
			name: "the archive fails", covers: "--archive-url --archive-credentials",
			kind: "archive", alert: "SluiceArchiveBehind", after: time.Minute,
			inject: func(t *testing.T, l *lab) func() { return l.replace(t, "archive-url", "") },
		},
		{
			name: "a variable is unusable", covers: "--admin-socket", kind: "setting", alert: "SluiceSettingIgnored",
			inject: func(t *testing.T, l *lab) func() {
				l.last.Env = []string{"ETCD_ADMIN_SOCKET=" + l.path("cert-file")}
				undo := l.restart(t)
				return func() { l.last.Env = nil; undo() }
			},
		},
		{
			name: "the collector is down", kind: "telemetry", alert: "SluiceBlind",
			inject: func(t *testing.T, l *lab) func() {
				undo := l.restart(t, "--distributed-tracing-sampling-rate=1000000")
				return then(l.readLast(t), undo)
			},
		},
		{name: "a log output is full", covers: "--log-outputs", kind: "telemetry", alert: "SluiceBlind", inject: fillLog},
		{name: "the audit log is full", covers: "--audit-log", kind: "audit-log", alert: "SluiceWarning", inject: fillAudit},
	}
}

func conditionFaults() []fault {
	return []fault{
		{name: "few connections are left", kind: "connections", alert: "SluiceConnectionsNearLimit", inject: holdConnections},
		{name: "a member keeps crashing", kind: "restarts", alert: "SluiceMemberRestarting", inject: killLeaderThreeTimes},
		{name: "the leader keeps changing", kind: "elections", alert: "SluiceLeaderUnstable", inject: killLeaderThreeTimes},
		{name: "leases expire late", kind: "leases", alert: "SluiceLeasesOverdue", inject: delayRevocations},
		{name: "a view is leaked", kind: "view", alert: "SluiceViewHeld", after: 5 * time.Minute, inject: leakView},
		{name: "a clock is wrong", kind: "clock", alert: "SluiceWarning", text: "10m0s ahead", inject: advanceClock},
		{name: "the followers are not connected", kind: "link", alert: "SluiceWarning", inject: cutFollowers},
		{
			name: "a missing link uses up the tolerance", kind: "no-failure-tolerated", alert: "SluiceNoFailureTolerated",
			inject: cutFollowers,
		},
		{name: "a member waits to join", kind: "joining", alert: "SluiceProblem", own: true, pageKind: "unreachable",
			inject: func(t *testing.T, l *lab) func() {
				return l.restart(t, "--initial-cluster-state=auto", "--data-dir="+t.TempDir(), "--wal-dir=")
			},
		},
		{name: "a voter was left behind", kind: "unlisted", alert: "SluiceWarning",
			inject: func(t *testing.T, l *lab) func() {
				undo := l.restart(t, "--initial-cluster-state=auto", "--initial-cluster="+l.last.Name+"="+l.last.Peer)
				return then(kill(1)(t, l), undo)
			},
		},
		{name: "an endpoint is dead", kind: "endpoint", inject: stray(func(*testing.T, *lab, *process.Daemon) {})},
		{
			name: "an endpoint is another cluster", kind: "other-cluster",
			inject: stray(func(t *testing.T, _ *lab, d *process.Daemon) { testkit.Start(t, d) }),
		},
		{name: "an endpoint is a copy", kind: "other-cluster", inject: stray(startCopy)},
		{
			name: "a peer certificate is from the wrong CA", kind: "peer-certificate", alert: "SluiceWarning",
			inject: renewWrongly("peer-"),
		},
		{
			name: "a peer client certificate is from the wrong CA", kind: "peer-certificate", alert: "SluiceWarning",
			inject: renewWrongly("peer-client-"),
		},
		{
			name: "the CA in use expires beside a retired one", kind: "credential", alert: "SluiceCredentialExpiring",
			text: "CN=ending", inject: rotateToEndingCA,
		},
		{
			name: "a member keeps the archive longer", kind: "settings-differ", alert: "SluiceSettingsDiffer",
			text: "archive-keep", inject: restartWith("--archive-keep=1000h"),
		},
		{
			name: "a member has another quota", kind: "settings-differ", alert: "SluiceSettingsDiffer",
			text: "quota-backend-bytes", inject: restartWith("--quota-backend-bytes=1GiB"),
		},
	}
}

func credentialFaults() []fault {
	list := []fault{{
		name: "a CA expires", kind: "credential", alert: "SluiceCredentialExpiring",
		inject: func(t *testing.T, l *lab) func() {
			old := pki.NewIdentity(t, nil, "old", time.Now().Add(-24*time.Hour), time.Now().Add(time.Hour))
			return l.replace(t, "trusted-ca-file", string(old.CertPEM))
		},
	}}
	for setting := range strings.FieldsSeq(`cert-file key-file trusted-ca-file client-crl-file auth-token peer-cert-file
		peer-key-file peer-client-cert-file peer-client-key-file peer-trusted-ca-file peer-crl-file trace-cert-file
		trace-key-file trace-trusted-ca-file`) {
		list = append(list, fault{
			name: setting + " does not load", covers: "--" + setting,
			kind: "credential", alert: "SluiceCredentialReloadFailing",
			inject: func(t *testing.T, l *lab) func() { return l.replace(t, setting, "") },
		})
	}
	return list
}

const hugeReserve = "--volume-reserve-bytes=1000000GiB"

func then(first, second func()) func() { return func() { first(); second() } }

func restartWith(flags ...string) injection {
	return func(t *testing.T, l *lab) func() { return l.restart(t, flags...) }
}

func kill(members ...int) injection {
	return func(t *testing.T, l *lab) func() {
		for _, i := range members {
			l.Members[i].Kill()
		}
		return func() {
			for _, i := range members {
				testkit.Check(t, l.Members[i].Spawn())
			}
		}
	}
}

func killLeaderThreeTimes(t *testing.T, l *lab) func() {
	for range 3 {
		l.lead(t, l.last)
		l.restart(t)
		testkit.Check(t, l.Await(t.Context()))
	}
	return func() { l.lead(t, l.first) }
}

func freeze(t *testing.T, l *lab) func() {
	testkit.Check(t, l.last.Signal(syscall.SIGSTOP))
	return func() { testkit.Check(t, l.last.Signal(syscall.SIGCONT)) }
}

func delayLinks(_ *testing.T, l *lab) func() {
	for _, from := range l.Members {
		for _, to := range l.Members {
			l.Links.Delay(from.Name, to.Name, 120*time.Millisecond)
		}
	}
	return l.Links.Heal
}

// blockFirstBackup leaves the member with another directory.
func blockFirstBackup(t *testing.T, l *lab) func() {
	obstacle := l.path("obstacle")
	write(t, obstacle, "")
	l.restart(t, "--backup-dir="+filepath.Join(obstacle, "backups"))
	return func() { testkit.Check(t, os.Remove(obstacle)) }
}

// exceedQuota ends with the rule's removal, because the finding would outlast the last rejection by a minute.
func exceedQuota(t *testing.T, l *lab) func() {
	l.tuneAll(t, labShares+";prefix=small/:bytes-max=1KiB")
	stop := every(100*time.Millisecond, func(ctx context.Context) {
		_, _ = l.client.Put(ctx, "small/k", strings.Repeat("v", 2<<10))
	})
	return then(stop, func() { l.tuneAll(t, labShares) })
}

func (l *lab) tuneAll(t *testing.T, shares string) {
	for _, d := range l.Members {
		l.tune(t, d, "admission-shares="+shares)
	}
}

func dropRules(t *testing.T, l *lab) func() {
	l.tune(t, l.last, "admission-shares=")
	return func() { l.tune(t, l.last, "admission-shares="+labShares) }
}

func refuseSnapshots(t *testing.T, l *lab) func() {
	l.lead(t, l.first)
	l.Links.DisturbSnapshots(l.last.Name, process.SnapshotsRefused)
	l.Links.Isolate(l.last.Name)
	testkit.Wait{Limit: waitTimeout, Pause: 100 * time.Millisecond}.Until(t, func(ctx context.Context) error {
		if kinds, _ := l.status(ctx, t, l.first); !slices.Contains(kinds, "no-failure-tolerated") {
			return errors.New("the leader still keeps its log for the member")
		}
		return nil
	})
	for range 200 {
		l.retry(t, clientv3.OpPut("missed", strings.Repeat("v", 8<<10)))
	}
	l.Links.Break()
	l.Links.Heal()
	testkit.Wait{Limit: 20 * time.Second, Pause: 100 * time.Millisecond}.Until(t, func(context.Context) error {
		if l.Links.DisturbedSnapshots(l.last.Name) == 0 {
			return errors.New("no snapshot was sent")
		}
		return nil
	})
	return func() { l.Links.DisturbSnapshots(l.last.Name, process.SnapshotsPass) }
}

// blockDefrag frees more than the 64 MiB from which --auto-defrag acts.
func blockDefrag(t *testing.T, l *lab) func() {
	undo := l.restart(t, hugeReserve)
	for range 80 {
		l.retry(t, clientv3.OpPut("large", strings.Repeat("v", 1<<20)))
	}
	l.awaitApplied(t)
	deleted, err := l.client.Delete(t.Context(), "large")
	testkit.Check(t, err)
	l.retry(t, clientv3.OpPut("load", "v"))
	_, err = l.client.Compact(t.Context(), deleted.Header.Revision+1, clientv3.WithCompactPhysical())
	testkit.Check(t, err)
	return undo
}

func nearQuota(t *testing.T, l *lab) func() {
	undo := l.restart(t, "--auto-compaction-mode=quota", "--quota-backend-bytes=200MiB")
	l.lead(t, l.last)
	for range 150 {
		l.retry(t, clientv3.OpPut("large", strings.Repeat("v", 1<<20)))
	}
	return then(func() { l.lead(t, l.first) }, undo)
}

// awaitApplied waits until the last member has applied all earlier writes.
func (l *lab) awaitApplied(t *testing.T) {
	_, err := testkit.Connect(t, l.last).Get(testkit.Within(t, waitTimeout), "load")
	testkit.Check(t, err)
}

func raise(alarm pb.AlarmType) injection {
	return func(t *testing.T, l *lab) func() {
		id, err := l.ID(t.Context(), l.last)
		testkit.Check(t, err)
		send := func(action pb.AlarmRequest_AlarmAction) {
			_, err := pb.NewMaintenanceClient(l.client.ActiveConnection()).Alarm(t.Context(),
				&pb.AlarmRequest{Action: action, MemberID: id, Alarm: alarm})
			testkit.Check(t, err)
		}
		undo := l.restart(t, "--auto-defrag=false") // or it would disarm NOSPACE
		send(pb.AlarmRequest_ACTIVATE)
		return then(func() { send(pb.AlarmRequest_DEACTIVATE) }, undo)
	}
}

// fence renews the fence whenever a scrub has lifted it, because the member's data is sound.
func fence(t *testing.T, l *lab) func() {
	marker := filepath.Join(l.last.Dir, "member", "snap", "fence")
	stop := every(200*time.Millisecond, func(context.Context) {
		if _, err := os.Stat(marker); err == nil {
			return
		}
		l.last.Kill()
		err := os.WriteFile(marker, []byte(`{"version": 1, "reason": "data differs"}`), 0o600)
		if err = errors.Join(err, l.last.Spawn()); err != nil {
			t.Error(err)
		}
	})
	return func() {
		stop()
		l.last.Kill()
		testkit.Check(t, os.RemoveAll(marker))
		testkit.Check(t, l.last.Spawn())
	}
}

func flood(t *testing.T, l *lab) func() {
	end := l.restart(t, "--tune=waiting-max=1")
	client := testkit.Connect(t, l.last)
	for range 8 {
		end = then(every(5*time.Millisecond, func(ctx context.Context) { _, _ = client.Put(ctx, "flood", "v") }), end)
	}
	return end
}

func stallWatcher(t *testing.T, l *lab) func() {
	ctx, cancel := context.WithCancel(t.Context())
	stream, err := pb.NewWatchClient(testkit.Connect(t, l.last).ActiveConnection()).Watch(ctx)
	testkit.Check(t, err)
	testkit.Check(t, stream.Send(&pb.WatchRequest{
		RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("watched")}},
	}))
	end := func() { cancel() }
	for range 32 {
		end = then(every(10*time.Millisecond, func(ctx context.Context) {
			_, _ = l.client.Put(ctx, "watched", strings.Repeat("v", 1<<10))
		}), end)
	}
	return end
}

func securePeer(t *testing.T, l *lab) func() {
	secure := strings.Replace(l.last.Peer, "http:", "https:", 1)
	var undo func()
	// A member that misses too much during its restart needs a snapshot, which cannot reach it. It then serves nothing.
	testkit.Wait{Limit: 3 * waitTimeout, Pause: time.Second, Attempt: waitTimeout}.Until(t, func(context.Context) error {
		l.awaitApplied(t)
		undo = l.restart(t, "--listen-peer-urls="+secure, "--initial-advertise-peer-urls="+secure)
		attempt, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := l.last.Status(attempt)
		for err != nil && attempt.Err() == nil {
			time.Sleep(100 * time.Millisecond)
			_, err = l.last.Status(attempt)
		}
		if err != nil {
			undo()
		}
		return err
	})
	wait := testkit.Wait{Limit: waitTimeout, Pause: 50 * time.Millisecond}
	wait.Log(t, l.last, "does not listen at its stored peer URL", 1)
	return undo
}

// readLast sends reads to the last member until the returned function is called.
func (l *lab) readLast(t *testing.T) (stop func()) {
	client := testkit.Connect(t, l.last)
	return every(time.Millisecond, func(ctx context.Context) {
		_, _ = client.Get(ctx, "load", clientv3.WithSerializable())
	})
}

func fillLog(t *testing.T, l *lab) func() {
	undo := l.restart(t, "--log-outputs=/dev/full", "--warning-unary-request-duration=1ns")
	return then(l.readLast(t), undo)
}

func fillAudit(t *testing.T, l *lab) func() {
	undo := l.restart(t, "--audit-log=/dev/full", "--audit-level=all")
	return then(l.readLast(t), undo)
}

// holdConnections takes 90 of the 98 client connections that 256 descriptors allow, which leaves Prometheus one.
func holdConnections(t *testing.T, l *lab) func() {
	usual := l.last.Under
	l.last.Under = slices.Concat([]string{"/bin/sh", "-c", `ulimit -n 256 && exec "$@"`, "sh"}, usual)
	undo := l.restart(t)
	l.last.Under = usual
	for range 90 {
		client := testkit.Connect(t, l.last)
		_, err := client.Get(testkit.Within(t, waitTimeout), "load")
		testkit.Check(t, err)
		undo = then(func() { _ = client.Close() }, undo)
	}
	return undo
}

func delayRevocations(t *testing.T, l *lab) func() {
	setRate := func(rate string) {
		for _, d := range l.Members {
			l.tune(t, d, "revoke-rate="+rate)
		}
	}
	setRate("1")
	for range 1300 {
		_, err := l.client.Grant(testkit.Within(t, waitTimeout), 2)
		testkit.Check(t, err)
	}
	return func() { setRate("1000") }
}

// leakView builds a program whose HashKV never releases its view, because no client can make a sound one hold it.
func leakView(t *testing.T, l *lab) func() {
	undo := l.restartPatched(t, "server/rpc/maintenance.go", "defer v.Release()\n\thash,", "hash,")
	l.awaitApplied(t)
	_, err := testkit.Connect(t, l.last).HashKV(testkit.Within(t, waitTimeout), l.last.Client, 0)
	testkit.Check(t, err)
	return undo
}

// advanceClock makes the last member's probes read a clock that is ten minutes ahead.
func advanceClock(t *testing.T, l *lab) func() {
	return l.restartPatched(t, "stages/replicate/peer/probe.go", "Add(took / 2)", "Add(took/2 + 10*time.Minute)")
}

// restartPatched restarts the last member with a program in which one piece of a source file is replaced.
func (l *lab) restartPatched(t *testing.T, file, old, replacement string) func() {
	original := filepath.Join(programs.Root(), file)
	source, err := os.ReadFile(original)
	testkit.Check(t, err)
	before, after, ok := strings.Cut(string(source), old)
	if !ok {
		t.Fatalf("%s no longer contains %q", original, old)
	}
	write(t, l.path("patched.go"), before+replacement+after)
	write(t, l.path("overlay.json"), fmt.Sprintf(`{"Replace": {%q: %q}}`, original, l.path("patched.go")))
	build := exec.CommandContext(t.Context(), "go", "build", "-C", programs.Root(), "-overlay", l.path("overlay.json"),
		"-o", l.path("patched"), "./server/cmd/sluice")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	usual := l.last.Program
	l.last.Program = l.path("patched")
	undo := l.restart(t)
	l.last.Program = usual
	return undo
}

func cutFollowers(t *testing.T, l *lab) func() {
	l.lead(t, l.first)
	l.Links.Cut(l.Members[1].Name, l.last.Name)
	l.Links.Cut(l.last.Name, l.Members[1].Name)
	return l.Links.Heal
}

// stray gives sluice status the endpoint of a further member, which start may run.
func stray(start func(*testing.T, *lab, *process.Daemon)) injection {
	return func(t *testing.T, l *lab) func() {
		d := testkit.Member(t, testkit.Sluice(t))
		start(t, l, d)
		l.stray = d.Client
		return func() { l.stray = "" }
	}
}

// startCopy makes d a cluster with the lab's cluster ID, and with the member ID of its last member.
func startCopy(t *testing.T, l *lab, d *process.Daemon) {
	l.last.Kill()
	testkit.Check(t, os.CopyFS(filepath.Join(d.Dir, "member"), os.DirFS(filepath.Join(l.last.Dir, "member"))))
	testkit.Check(t, l.last.Spawn())
	d.Extra = append(d.Extra, "--force-new-cluster")
	testkit.Start(t, d)
}

// renewWrongly adds a TLS listener for peers, and then replaces the certificate whose settings start with prefix.
func renewWrongly(prefix string) injection {
	return func(t *testing.T, l *lab) func() {
		undo := l.restart(t, "--listen-peer-urls="+l.last.Peer+",https://"+need.Address(t))
		l.awaitClear(t)
		wrong := pki.NewCA(t, "other").Issue(t, "member")
		undo = then(l.replace(t, prefix+"cert-file", string(wrong.CertPEM)), undo)
		return then(l.replace(t, prefix+"key-file", string(wrong.KeyPEM)), undo)
	}
}

// rotateToEndingCA first checks that an expired CA is no finding while nothing uses it.
func rotateToEndingCA(t *testing.T, l *lab) func() {
	now := time.Now()
	retired := pki.NewIdentity(t, nil, "retired", now.Add(-24*time.Hour), now.Add(-time.Hour))
	ending := pki.NewIdentity(t, nil, "ending", now.Add(-24*time.Hour), now.Add(time.Hour))
	undo := l.replace(t, "trusted-ca-file", string(slices.Concat(retired.CertPEM, ending.CertPEM, l.ca.CertPEM)))
	l.staysQuiet(t, 4*time.Second)
	own := ending.Issue(t, "member")
	undo = then(l.replace(t, "cert-file", string(own.CertPEM)), undo)
	return then(l.replace(t, "key-file", string(own.KeyPEM)), undo)
}
