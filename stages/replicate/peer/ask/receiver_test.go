package ask

import (
	"errors"
	"net/http"
	"testing"
	"time"
)

type oneReceiver struct{}

func (oneReceiver) At(string) (cluster, member uint64) { return 0xc1, 0xa2 }

func TestRequestNamesItsReceiverAndSkipsAURLThatAnotherMemberHas(t *testing.T) {
	heir := member(t, http.StatusPreconditionFailed, nil, []byte("to field mismatch\n"), nil)
	receiver := member(t, http.StatusOK, nil, []byte(`{"etcdserver":"3.7.4"}`), func(r *http.Request, _ []byte) {
		if r.Header.Get("X-Raft-To") != "a2" || r.Header.Get("X-Etcd-Cluster-Id") != "c1" {
			t.Errorf("headers: %v", r.Header)
		}
	})
	c := New(Config{Receivers: oneReceiver{}})
	defer c.Close()
	if server, _, err := c.Version(t.Context(), []string{heir, receiver}); err != nil || server != "3.7.4" {
		t.Errorf("version %q: %v", server, err)
	}
}

func TestConnectionToAMemberThatDoesNotLeadIsNotReused(t *testing.T) {
	sources := make(chan string, 2)
	follower := member(t, http.StatusBadRequest, nil, []byte("not a primary lessor\n"), func(r *http.Request, _ []byte) {
		sources <- r.RemoteAddr
	})
	c, ctx := client(t)
	for range cap(sources) {
		if _, err := c.Renew(ctx, []string{follower}, 1); !errors.Is(err, ErrNotLeader) {
			t.Fatal(err)
		}
	}
	if first, second := <-sources, <-sources; first == second {
		t.Errorf("both renewals came from %s", first)
	}
}

func TestManyRefusalsDoNotOpenAConnectionEach(t *testing.T) {
	sources := make(chan string, 50)
	follower := member(t, http.StatusBadRequest, nil, []byte("not a primary lessor\n"), func(r *http.Request, _ []byte) {
		sources <- r.RemoteAddr
	})
	c, ctx := client(t)
	c.reconnected.Store(new(time.Now().Add(time.Hour))) // still recent on a slow machine
	distinct := map[string]bool{}
	for range cap(sources) {
		if _, err := c.Renew(ctx, []string{follower}, 1); !errors.Is(err, ErrNotLeader) {
			t.Fatal(err)
		}
		distinct[<-sources] = true
	}
	if len(distinct) > cap(sources)/2 {
		t.Errorf("%d renewals used %d connections", cap(sources), len(distinct))
	}
}
