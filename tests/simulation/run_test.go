package simulation

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"sluice/tests/simulation/cluster"
	"sluice/tests/testkit/history"
)

// promise is what a failure has broken.
type promise string

const (
	linearizable  promise = "calls are linearizable and durable"
	quorumServes  promise = "a healthy quorum serves"
	leaseLives    promise = "a renewed lease lives"
	leaseEnds     promise = "an abandoned lease ends"
	neverStale    promise = "a watcher is never silently stale"
	oneHolder     promise = "a lock has one holder"
	revokedStays  promise = "revoked means revoked"
	membersAgree  promise = "a member serves only the cluster's data"
	troubleEnds   promise = "trouble ends"
	truthful      promise = "the history names only real faults, and misses no outage"
	staysInBounds promise = "a run stays within its limits"
)

// sim is one world while it runs. Its goroutines are never cleaned up: the process exits with the verdict.
type sim struct {
	*world
	*journal
	cluster *cluster.Cluster

	// office is the host of the operator, the probes and the observer. Its links never fail.
	office    *route
	proxyHost *cluster.Host
	recorder  history.Recorder
	observed  observed

	// mu guards the fields below, and the mutable state of nodes and clients. Nothing blocks while it is held.
	mu           sync.Mutex
	nodes        []*node // that are members, or about to become or cease to be one
	clientHosts  []*cluster.Host
	health       health
	ledger       ledger
	names        []string // of all nodes, past ones too
	heavy        []string // the addresses and the user of the bulk load
	volumeCopies []volumeCopy
	servedAt     map[string]time.Time // when each client, or the lock, last had a success
	values       int
	written      int64 // bytes that the bulk load has sent
	rolledBack   bool  // all directories have gone back to copies
}

func (s *sim) dice(format string, args ...any) dice {
	return newDice(s.seed, fmt.Sprintf(format, args...))
}

func (s *sim) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// run takes the world through its phases. It returns only if no promise was broken.
func (s *sim) run() {
	s.keepLedger()
	s.office = s.newRoute(s.cluster.NewHost(), direct, s.dice("office"))
	faulty, endFaults := context.WithCancel(context.Background())
	s.found(faulty)

	working, endWork := context.WithCancel(context.Background())
	watching, endWatches := context.WithCancel(context.Background())
	var writers, watchers, troubles sync.WaitGroup
	restartProxy := s.startProxy(faulty)
	s.startReferee(working, &writers)
	s.startObserver(watching, &watchers)
	s.startBulkLoad(faulty, &troubles)
	s.startRegisters(working, &writers)
	s.startWatchers(watching, &watchers)
	s.startLeases(working, &writers)
	s.startDependentCalls(working, &writers)
	s.startContenders(working, &writers)
	users := s.startRevocations(faulty, watching, &troubles)

	s.startFaults(faulty, &troubles)
	troubles.Go(func() { s.operate(faulty) })
	troubles.Go(func() { s.takeCopies(faulty) })
	time.Sleep(s.lasts - s.elapsed())
	endFaults()
	s.note("the faults end")
	s.awaitRecovery(&troubles)
	if slices.ContainsFunc(s.all(), func(n *node) bool { return n.joiner }) {
		restartProxy() // with authentication, it cannot list the members
	}
	s.awaitClients()

	endWork()
	writers.Wait()
	last := s.awaitWatchers()
	users.check()
	endWatches()
	watchers.Wait()
	s.checkHistory(last)
	s.checkHashes()
	s.checkIncidents()
	for i := 0; s.copies && i < 3; i++ {
		s.goBackToCopies(s.dice("going back %d", i))
	}
}

// sleep reports whether d has passed before ctx has ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// within makes one attempt with a timeout.
func within(ctx context.Context, timeout time.Duration, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return attempt(ctx)
}

const (
	attemptTimeout = 3 * time.Second
	retryPause     = 200 * time.Millisecond
)

// persist repeats attempt until it succeeds or ctx ends, and returns its last error.
func persist(ctx context.Context, attempt func(context.Context) error) error {
	for {
		err := within(ctx, attemptTimeout, attempt)
		if err == nil || !sleep(ctx, retryPause) {
			return err
		}
	}
}

// recoveryMax is how long anything may take once no fault is in its way.
const recoveryMax = 2 * time.Minute

// insist is persist for a step that must succeed once the faults have ended.
func (s *sim) insist(step string, attempt func(context.Context) error) {
	deadline := time.Now().Add(max(s.lasts-s.elapsed(), 0) + recoveryMax)
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	var cause error
	err := persist(ctx, func(call context.Context) error {
		err := attempt(call)
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
		return err
	})
	if err != nil {
		s.fail(troubleEnds, "%s: %v", step, cause)
	}
}
