//go:build integration || long

package clients

import (
	"context"
	"errors"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// openWatch returns once the watch exists.
func openWatch(t *testing.T, client *clientv3.Client, key string, options ...clientv3.OpOption) clientv3.WatchChan {
	t.Helper()
	watch := client.Watch(wait.Context(t), key, append(options, clientv3.WithCreatedNotify())...)
	if response := <-watch; !response.Created || response.Err() != nil {
		t.Fatalf("the watch of %s has begun with %+v: %v", key, response, response.Err())
	}
	return watch
}

// outcome is what a watch has delivered up to its first event.
type outcome struct {
	notifications int
	err           error // why it ended without an event
}

// awaitEvent reads a watch in the background, because the client drops most errors unless they are read at once.
func awaitEvent(watch clientv3.WatchChan, outcomes chan<- outcome) {
	go func() {
		o := outcome{err: errors.New("the watch was closed")}
		for response := range watch {
			if len(response.Events) > 0 {
				o.err = nil
				break
			}
			if response.IsProgressNotify() {
				o.notifications++
			} else if response.Err() != nil {
				o.err = response.Err()
			}
		}
		outcomes <- o
	}()
}

// The proxy merges equal watches, so all of them share the stream on which it forwards a progress request. Periodic
// notifications come only after ten minutes.
func TestProgressRequestsReachNoOtherWatcherBehindTheProxy(t *testing.T) {
	t.Parallel()
	const bystanders, requests, putsPerRequest = 20, 50, 5
	member := testkit.StartMember(t)
	writer := testkit.Connect(t, member)
	proxy := access{endpoints: []string{startGRPCProxy(t, []*process.Daemon{member})}}
	poller, ctx := connect(t, proxy), wait.Context(t)
	polled, outcomes := make(chan outcome, 1), make(chan outcome, bystanders)
	awaitEvent(openWatch(t, poller, "/quiet", clientv3.WithProgressNotify()), polled)
	for range bystanders {
		awaitEvent(openWatch(t, connect(t, proxy), "/quiet", clientv3.WithProgressNotify()), outcomes)
	}

	for range requests {
		testkit.Check(t, poller.RequestProgress(ctx))
		for range putsPerRequest {
			_, err := writer.Put(ctx, "/busy", "v")
			testkit.Check(t, err)
		}
	}
	_, err := writer.Put(ctx, "/quiet", "v")
	testkit.Check(t, err)

	own, unrequested := <-polled, 0
	testkit.Check(t, own.err)
	for range bystanders {
		o := <-outcomes
		testkit.Check(t, o.err)
		unrequested += o.notifications
	}
	if unrequested > 0 {
		t.Errorf("one client's %d progress requests brought it %d notifications, and %d other watchers %d; want none",
			requests, own.notifications, bystanders, unrequested)
	}
}

// etcd's client logs in before it reopens a stream, and ends the watch if a member fails that login.
func TestLeadersDeathEndsNoWatchOfAClientWithAPassword(t *testing.T) {
	t.Parallel()
	t.Run("peers notice at once", func(t *testing.T) {
		members := leaderFirst(t, state{enter: enableAuth}.start(t))
		wantWatchesToSurvive(t, members, members[0].Kill)
	})
	// The followers still trust their leader when the logins arrive, so the election is certain to interrupt some.
	t.Run("peers notice after the clients", func(t *testing.T) {
		cluster := testkit.StartCluster(t, testkit.Spec{Size: 3, Links: true, Flags: []string{calmElections}})
		testkit.NameLinks(t, cluster)
		enableAuth(t, cluster)
		members := leaderFirst(t, cluster)
		wantWatchesToSurvive(t, members, func() {
			cluster.Links.Isolate(members[0].Name)
			members[0].Kill()
		})
	})
}

// wantWatchesToSurvive opens watches on the first member, with clients that know all members, and then calls kill.
func wantWatchesToSurvive(t *testing.T, members []*process.Daemon, kill func()) {
	t.Helper()
	const watchers = 24
	outcomes := make(chan outcome, watchers)
	for range watchers {
		client := connect(t, access{endpoints: addresses(members[0]), password: password})
		awaitEvent(openWatch(t, client, "/key"), outcomes)
		client.SetEndpoints(addresses(members...)...)
	}
	writer := connect(t, access{endpoints: addresses(members[1:]...), password: password})

	kill()
	patiently.Until(t, func(ctx context.Context) error {
		_, err := writer.Put(ctx, "/key", "v")
		return err
	})

	var reasons []string
	for range watchers {
		if o := <-outcomes; o.err != nil {
			reasons = append(reasons, o.err.Error())
		}
	}
	if len(reasons) > 0 {
		t.Errorf("%d of %d watches have ended for good: %q", len(reasons), watchers, distinct(reasons))
	}
}
