//go:build integration || long

package operations

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/internal/condition"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

var (
	firstLossSeed = flag.Uint64("loss-seed", 1, "the first seed of TestNoSurvivorJoinsASecondCluster")
	lossSeeds     = flag.Uint64("loss-seeds", 12, "its number of seeds")
)

// frequentSnapshots makes a leader send its database to a member that is a few entries behind.
var frequentSnapshots = []string{"--snapshot-count=10", "--snapshot-catchup-entries=5"}

// diskLoss is a cluster under --initial-cluster-state=new, some of whose members lose their disks.
type diskLoss struct {
	t       *testing.T
	rng     *rand.Rand
	c       *process.Cluster
	clients map[*process.Daemon]*clientv3.Client

	survivors, emptied, started []*process.Daemon
	// held is the number of keys below "first/" that each survivor had at the loss, and acknowledged the highest.
	held         map[*process.Daemon]int64
	acknowledged int64
}

// found starts the first cluster in one of several ways, and returns the members that run.
func (l *diskLoss) found() (running []*process.Daemon) {
	sluice, size := testkit.Sluice(l.t), []int{3, 3, 5}[l.rng.IntN(3)]
	way := []string{"together", "together", "without one", "upgraded", "grown"}[l.rng.IntN(5)]
	l.t.Log(size, "members,", way)
	programs := slices.Repeat([]string{sluice}, size)
	switch way {
	case "upgraded":
		releases := []string{need.Release(l.t, "0.10.0"), need.LatestRelease(l.t)} // without and with directory IDs
		programs = slices.Repeat([]string{releases[l.rng.IntN(2)]}, size)
	case "grown": // the first member still lists only itself, as under kubeadm
		programs = programs[:1]
	}
	l.c = newQuickCluster(l.t, programs, frequentSnapshots...)
	running = l.c.Members
	if way == "without one" {
		running = running[1:]
	}
	startTogether(l.t, running...)
	for way == "grown" && len(running) < size {
		d, err := l.c.Announce(bounded(l.t), sluice, false)
		check(l.t, err)
		d.Extra = running[0].Extra
		testkit.Start(l.t, d)
		running = l.c.Members
	}
	for _, d := range running {
		if d.Program != sluice {
			check(l.t, d.Stop())
			startAs(l.t, d, sluice)
		}
	}
	return slices.Clone(running)
}

func startTogether(t *testing.T, members ...*process.Daemon) {
	t.Helper()
	check(t, (&process.Cluster{Members: members}).Start(t.Context()))
}

func (l *diskLoss) client(d *process.Daemon) *clientv3.Client {
	if l.clients[d] == nil {
		l.clients[d] = connect(l.t, "", d)
	}
	return l.clients[d]
}

// lose writes, stops all members, and empties some. One survivor may have missed the last writes.
func (l *diskLoss) lose(running []*process.Daemon) {
	l.rng.Shuffle(len(running), func(i, j int) { running[i], running[j] = running[j], running[i] })
	kept := 1 + l.rng.IntN(len(running)-1)
	if l.rng.IntN(2) == 0 {
		kept = 1
	}
	l.survivors = slices.Clone(running[:kept])
	l.emptied = slices.DeleteFunc(slices.Clone(l.c.Members), func(d *process.Daemon) bool {
		return slices.Contains(l.survivors, d)
	})
	l.writeFirst(running)
	if len(running) == len(l.c.Members) && l.rng.IntN(2) == 0 {
		l.t.Log(running[0].Name, "lags")
		check(l.t, running[0].Stop())
		running = running[1:]
		l.writeFirst(running)
	}
	for _, d := range running {
		if l.rng.IntN(2) == 0 || !slices.Contains(l.survivors, d) {
			d.Kill()
			l.held[d] = 0 // a forced start may discard what it does not know to be committed
		} else {
			check(l.t, d.Stop())
		}
	}
	for _, d := range l.emptied {
		l.t.Log(d.Name, "loses its disk")
		check(l.t, os.RemoveAll(d.Dir))
	}
}

func (l *diskLoss) writeFirst(running []*process.Daemon) {
	for range 5 + l.rng.IntN(20) {
		l.acknowledged++
		eventually(l.t, func(ctx context.Context) error {
			return errOf(l.client(running[0]).Put(ctx, fmt.Sprint("first/", l.acknowledged), ""))
		})
	}
	for _, d := range running {
		eventually(l.t, func(ctx context.Context) (err error) {
			l.held[d], _, err = l.read(ctx, d)
			return err
		})
	}
}

// read counts the keys of both clusters with a linearizable read.
func (l *diskLoss) read(ctx context.Context, d *process.Daemon) (first, second int64, err error) {
	count := func(prefix string) clientv3.Op {
		return clientv3.OpGet(prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	}
	r, err := l.client(d).Txn(ctx).Then(count("first/"), count("second/")).Commit()
	if err != nil {
		return 0, 0, err
	}
	return r.Responses[0].GetResponseRange().Count, r.Responses[1].GetResponseRange().Count, nil
}

// startAll starts the members one by one. Clients write to the second cluster as soon as there is one.
func (l *diskLoss) startAll() {
	order := slices.Concat(l.emptied, l.survivors)
	if l.rng.IntN(2) == 0 {
		l.rng.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	}
	for _, d := range order {
		l.t.Log("starts", d.Name)
		check(l.t, d.Spawn())
		l.started = append(l.started, d)
		pause, writes := time.Duration(l.rng.IntN(2000))*time.Millisecond, []int{1, 10, 100}[l.rng.IntN(3)]
		ctx := testkit.Timeout(l.t, pause)
		for i := 0; i < writes && ctx.Err() == nil && slices.Contains(l.emptied, d); i++ {
			_, _ = l.client(d).Txn(ctx).If(clientv3.Compare(clientv3.Version("first/1"), "=", 0)).
				Then(clientv3.OpPut(fmt.Sprint("second/", d.Name, i), "")).Commit() // there may be no second cluster
		}
		<-ctx.Done()
	}
}

// settled returns nil once the members serve one cluster or none, and those that have stopped have said why.
func (l *diskLoss) settled(context.Context) error {
	var first, second, waiting []*process.Daemon
	for _, d := range l.started {
		if hasExited(d) {
			l.checkExit(d)
			continue
		}
		old, foreign, err := l.read(testkit.Timeout(l.t, time.Second), d)
		switch {
		case err != nil:
			waiting = append(waiting, d)
		case old == 0 && !slices.Contains(l.survivors, d):
			second = append(second, d)
		case old != l.acknowledged || foreign > 0:
			l.t.Fatalf("%s serves %d of %d acknowledged keys, and %d of a second cluster", d.Name, old, l.acknowledged, foreign)
		default:
			first = append(first, d)
		}
	}
	survivorWaits := slices.ContainsFunc(waiting, func(d *process.Daemon) bool { return slices.Contains(l.survivors, d) })
	switch quorum := len(l.c.Members)/2 + 1; {
	case len(first) > 0 && len(second) > 0:
		return fmt.Errorf("%s and %s serve different clusters", first[0].Name, second[0].Name)
	case len(l.survivors) >= quorum && len(first) < len(l.survivors):
		return fmt.Errorf("%d survivors are a quorum, but %d members serve their data", len(l.survivors), len(first))
	case len(second) >= quorum && survivorWaits:
		return errors.New("a survivor still runs beside a second cluster")
	case len(second) > 0:
		if got := findingsOfKinds(clusterStatus(l.t, second[0]), condition.OtherCluster); !strings.Contains(got, "same ID") {
			return fmt.Errorf("the second cluster does not report the first: %q", got)
		}
	}
	l.t.Logf("%d members serve the first cluster, %d a second, and %d wait", len(first), len(second), len(waiting))
	return nil
}

func (l *diskLoss) checkExit(d *process.Daemon) {
	reasons := []string{"two clusters have the same ID"}
	if !slices.Contains(l.survivors, d) {
		reasons = append(reasons, "has already been bootstrapped", "holds a second cluster", "cannot fetch cluster info",
			"error validating peerURLs")
	}
	log := d.Log()
	if d.State().Success() || !slices.ContainsFunc(reasons, func(r string) bool { return strings.Contains(log, r) }) {
		l.t.Fatalf("%s has ended with %v:\n%s", d.Name, d.State(), log[max(len(log)-3000, 0):])
	}
}

// checkSurvivorsAlone forces a cluster from each survivor, to see what it still has.
func (l *diskLoss) checkSurvivorsAlone() {
	l.c.Kill()
	for _, d := range l.survivors {
		d.Extra = append(slices.Clone(d.Extra), "--force-new-cluster")
		testkit.Start(l.t, d)
		old, foreign, err := l.read(bounded(l.t), d)
		check(l.t, err)
		if old < max(l.held[d], 1) || foreign > 0 {
			l.t.Errorf("%s had %d keys, but now has %d, and %d of a second cluster", d.Name, l.held[d], old, foreign)
		}
		d.Kill()
	}
}
