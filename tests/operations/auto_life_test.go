//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/wait"
)

// life takes a cluster with TLS and authentication through every change, under a checked load.
type life struct {
	t     *testing.T
	kills bool
}

func TestClusterChangesByItselfUnderLoad(t *testing.T) {
	for name, kills := range map[string]bool{"undisturbed": false, "with a kill in each step": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			(&life{t: t, kills: kills}).run()
		})
	}
}

func (l *life) run() {
	t, ca := l.t, pki.NewCA(l.t, "ca")
	all := autoMembers(t, 5, rootPasswordFlag(t, password+"\n"))
	requireClientCertificates(t, ca, all)
	requirePeerCertificates(t, ca, all)
	one, three := all[:1], all[:3]
	listFirst(all, 3, three...)
	listFirst(all, 1, one...)

	l.start(one, one, "founding a cluster")
	first, _ := awaitVoters(t, "root", one...)
	addApp(t, all[0])
	l.underLoad(one, func() { l.start(all[1:3], three, "add_learner", "promote_learner") })
	listFirst(all, 3, one...)
	l.underLoad(three, func() {
		loseDisks(t, all[0])
		l.start(one, three, "remove_emptied", "joining a cluster", "receiving database snapshot")
	})
	l.underLoad(three, func() { l.start(all[3:], all, "joining a cluster", "promote_learner") })
	l.underLoad(all, func() {
		loseDisks(t, all[1], all[4])
		l.start([]*process.Daemon{all[1], all[4]}, all, "remove_emptied", "add_learner")
	})
	if cluster, _ := awaitVoters(t, "root", all...); cluster != first {
		t.Fatalf("the cluster %x has become %x", first, cluster)
	}

	keys, backup := unleasedKeys(t, all[2]), saveSnapshot(t, connect(t, "root", all[2]))
	loseDisks(t, all[0], all[1], all[3], all[4])
	check(t, all[2].Stop())
	usual := all[2].Extra
	giveFlags(all[2:3], "--force-new-cluster")
	spawnAll(t, all[2])
	all[2].Extra = usual
	awaitVoters(t, "root", all[2])
	l.start(all[:2], three, "add_learner", "joining a cluster")
	wantUnleasedKeys(t, keys, three)

	loseDisks(t, three...)
	giveFlags(one, "--initial-restore="+backup, rootPasswordFlag(t, "not the restored one"))
	l.start(three, three, "waiting to found", "restoring the first state", "founding a cluster", "joining a cluster")
	wantUnleasedKeys(t, keys, three)
	if cluster, _ := awaitVoters(t, "root", three...); cluster == first {
		t.Errorf("the restored cluster has the old ID %x", first)
	}
	l.underLoad(three, func() {})
}

// start starts the empty members, and waits until members are the voters. With kills, it restarts the first member
// that logs each of the events.
func (l *life) start(empty, members []*process.Daemon, events ...string) {
	since := time.Now().UTC().Format("2006-01-02T15:04:05.000000")
	spawnAll(l.t, empty...)
	for l.kills && len(events) > 0 {
		wait.For(l.t, strings.Join(events, " or "), func() bool {
			for _, d := range members {
				logged := func(event string) bool { return loggedSince(d, since, event) }
				if slices.ContainsFunc(events, logged) {
					d.Kill()
					events = slices.DeleteFunc(events, logged) // the next process has a new log
					spawnAll(l.t, d)
					return true
				}
			}
			if !slices.ContainsFunc(empty, l.unready) { // a kill can drop the line of a later event
				l.t.Logf("no kill at %q", events)
				events = nil
			}
			return events == nil
		})
	}
	awaitVoters(l.t, "root", members...)
}

func (l *life) unready(d *process.Daemon) bool {
	ctx, cancel := context.WithTimeout(l.t.Context(), attemptTimeout)
	defer cancel()
	_, page, _ := fetch(ctx, d.Client+"/readyz", d.TLS)
	return page != "ok\n"
}

func loggedSince(d *process.Daemon, since, text string) bool {
	for line := range strings.Lines(d.Log()) {
		if _, stamped, _ := strings.Cut(line, `"ts":"`); stamped > since && strings.Contains(line, text) {
			return true
		}
	}
	return false
}

// underLoad runs change while clients of members write, renew leases and watch.
func (l *life) underLoad(members []*process.Daemon, change func()) {
	t := l.t
	traffic := startLoad(t, &process.Cluster{Members: members})
	client := connect(t, "app", members...)
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	var events sync.Map // by revision
	from := traffic.revision.Load() + 1
	watching.Go(func() {
		for next := from; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) { // a new member does not know the token
			for r := range client.Watch(ctx, "key/", clientv3.WithPrefix(), clientv3.WithRev(next), clientv3.WithFilterDelete()) {
				for _, e := range r.Events {
					if e.Kv.ModRevision < next {
						t.Errorf("got an event of revision %d, want at least %d", e.Kv.ModRevision, next)
					}
					events.Store(e.Kv.ModRevision, string(e.Kv.Key))
					next = e.Kv.ModRevision + 1
				}
			}
		}
	})
	traffic.awaitProgress()
	change()
	traffic.awaitProgress()
	traffic.verify()
	for _, m := range traffic.targets {
		wait.For(t, "an event for each write", func() bool {
			return !slices.ContainsFunc(m.writes, func(w write) bool {
				key, _ := events.Load(w.revision)
				return w.revision >= from && key != w.key
			})
		})
	}
}

// addApp creates the user of the load, in a cluster that must already require a password.
func addApp(t *testing.T, d *process.Daemon) {
	c, ctx := connect(t, "root", d), bounded(t)
	if _, err := connect(t, "", d).Get(ctx, "k"); !errors.Is(err, rpctypes.ErrUserEmpty) {
		t.Fatalf("a read without a password: %v", err)
	}
	readWrite := clientv3.PermissionType(clientv3.PermReadWrite)
	check(t, errors.Join(errOf(c.UserAdd(ctx, "app", password)), errOf(c.RoleAdd(ctx, "app")),
		errOf(c.UserGrantRole(ctx, "app", "app")), errOf(c.RoleGrantPermission(ctx, "app", "b", "m", readWrite))))
}

func unleasedKeys(t *testing.T, d *process.Daemon) (keys []string) {
	client := connect(t, "app", d)
	eventually(t, func(ctx context.Context) error {
		r, err := client.Get(ctx, "key/", clientv3.WithPrefix())
		for i := 0; err == nil && i < len(r.Kvs); i++ {
			if kv := r.Kvs[i]; kv.Lease == 0 {
				keys = append(keys, fmt.Sprintf("%s@%d", kv.Key, kv.ModRevision))
			}
		}
		return err
	})
	return keys
}

func wantUnleasedKeys(t *testing.T, want []string, members []*process.Daemon) {
	t.Helper()
	for _, d := range members {
		if got := unleasedKeys(t, d); len(got) == 0 || !slices.Equal(got, want) {
			t.Fatalf("%s has %d keys, which are not the %d expected ones", d.Name, len(got), len(want))
		}
	}
}
