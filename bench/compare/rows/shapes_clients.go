package rows

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/bench/launch"
)

// clientShapes vary how clients reach the member: on many connections, by HTTP, or through a proxy.
func clientShapes() []shape {
	list, _ := json.Marshal(map[string][]byte{ // never fails
		"key": []byte(shapePrefix), "range_end": []byte(clientv3.GetPrefixRangeEnd(shapePrefix)),
	})
	return []shape{
		constant("connections-open", "open N connections and get a key on each", 100, openConnections),
		constant("connections-busy", "get a key on one of N connections", 100, busyConnections),
		constant("connections-idle", "idle for a second, with N connections open", 100, idleConnections),
		constant("web-metrics", "scrape /metrics with gzip, beside N keys", 100, fetch(http.MethodGet, "/metrics", nil)),
		growing("web-list", "list N keys as JSON", 100, fetch(http.MethodPost, "/v3/kv/range", list)),
		constant("proxy-watchers", "create N watchers of a key each", 500, proxied(distinctWatchers)),
		constant("proxy-fan-out", "deliver an event to one of N watchers of a key", 100, proxied(fanOut)),
		constant("proxy-resume", "deliver an old event to one of N resuming watchers", 20, proxied(resumeTogether)),
		constant("proxy-paused", "put 10 KB for a client with N watchers that does not read", 10, proxied(pausedClient)),
	}
}

// getOnConnections returns the operation that gets a key on the i-th of n connections. Each connects on first use.
func (s *session) getOnConnections(n int) func(i int) {
	var all []pb.KVClient
	for range n {
		conn, err := grpc.NewClient("passthrough:///"+launch.Address(s.t.Targets[0]),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		s.t.Check(err)
		s.t.CloseAtEnd(conn)
		all = append(all, pb.NewKVClient(conn))
	}
	return func(i int) {
		_, err := all[i%n].Range(s.t, &pb.RangeRequest{Key: []byte(nth(0))})
		s.t.Check(err)
	}
}

func openConnections(s *session, n int) { s.measureAll(shapeClients, n, 1, s.getOnConnections(n)) }

func busyConnections(s *session, n int) {
	get := s.getOnConnections(n)
	s.t.Parallel(shapeClients, n, get)
	s.repeat(shapeClients, get)
}

func idleConnections(s *session, n int) {
	s.t.Parallel(shapeClients, n, s.getOnConnections(n))
	s.measureAll(1, 5, 1, func(int) { s.t.Sleep(time.Second) })
}

// fetch returns the load that repeats an HTTP request on a member with N keys.
func fetch(method, path string, body []byte) func(*session, int) {
	return func(s *session, n int) {
		s.fill(n)
		d := s.t.Targets[0]
		web := d.HTTP()
		defer web.CloseIdleConnections()
		s.repeat(1, func(int) {
			request, err := http.NewRequestWithContext(s.t, method, d.Client+path, bytes.NewReader(body))
			s.t.Check(err)
			response, err := web.Do(request)
			s.t.Check(err)
			_, err = io.Copy(io.Discard, response.Body)
			s.t.Check(errors.Join(err, response.Body.Close()))
			expect(s.t, "the status", response.StatusCode, http.StatusOK)
		})
	}
}

// proxied runs a load through the server's own gRPC proxy.
func proxied(run func(*session, int)) func(*session, int) {
	return func(s *session, n int) {
		proxy, err := s.t.Targets[0].GRPCProxy()
		s.t.Check(err)
		s.t.Cluster.Members = append(s.t.Cluster.Members, proxy) // so that it is measured and stopped with the member
		s.t.Check(proxy.Start(s.t))
		s.client = connect(s.t, proxy)
		run(s, n)
	}
}

func distinctWatchers(s *session, n int) {
	s.measure(func() int {
		s.watchers(n, watchNth)
		return n
	})
}

// resumeTogether is what a proxy meets after its restart: watchers of one prefix return with different revisions.
func resumeTogether(s *session, n int) {
	changes := n + s.scale(500)
	s.t.Parallel(shapeClients, changes, s.write)
	s.catchUp(n, n*changes-n*(n-1)/2, func(i int) watcher { return watchPrefix(shapePrefix, int64(firstRevision+i)) })
}

// pausedClient is about memory. etcd's proxy ends the client's stream, and Sluice's waits for it.
func pausedClient(s *session, n int) {
	s.watchers(n, watchAll)
	value := strings.Repeat("v", 10_000)
	s.measureAll(shapeClients, s.scale(2000), 1, func(i int) { s.put(nth(i), value) })
}
