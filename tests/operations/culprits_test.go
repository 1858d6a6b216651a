//go:build integration || long

package operations

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

func TestHistoryNamesTheJobThatCompacted(t *testing.T) {
	t.Parallel()
	d := startCluster(t, testkit.Sluice(t)).Members[0]
	job, app := kvFrom(t, "127.0.0.2", d), connect(t, "", d)
	putRevision(t, app, "k")
	check(t, errOf(job.Compact(bounded(t), &pb.CompactionRequest{Revision: putRevision(t, app, "k")})))
	for range 300 {
		if response := <-app.Watch(bounded(t), "k", clientv3.WithRev(2)); response.CompactRevision == 0 {
			t.Fatalf("got %+v", response)
		}
	}
	awaitHistory(t, d, lastHour, `min: Many attempts were rejected: revision compacted\. [^:]*compacted by 127\.0\.0\.2`)
}

func TestHistoryNamesTheWriterThatFilledTheDatabase(t *testing.T) {
	t.Parallel()
	c := newCluster(t, testkit.Sluice(t))
	d := c.Members[0]
	d.Extra = append(d.Extra, "--quota-backend-bytes=16777216")
	check(t, c.Start(t.Context()))
	job, victim := kvFrom(t, "127.0.0.2", d), kvFrom(t, "127.0.0.3", d)
	for i, refused := 0, 0; refused < 100; i++ {
		large := &pb.PutRequest{Key: fmt.Append(nil, "/ci/", i), Value: bytes.Repeat([]byte("v"), 200_000)}
		if refused == 0 && errOf(job.Put(bounded(t), large)) != nil {
			refused++
		}
		for range 5 {
			if errOf(victim.Put(bounded(t), &pb.PutRequest{Key: []byte("/vault/k")})) != nil {
				refused++
			}
		}
	}
	out := awaitHistory(t, d, lastHour, `PROBLEM: .*NOSPACE.* 127\.0\.0\.2.*/ci/`)
	if strings.Contains(out, "/vault/") {
		t.Errorf("the victim is named: %s", out)
	}
}

func TestAdviceNamesAForgottenRuleAndHowToRemoveIt(t *testing.T) {
	t.Parallel()
	d := startCluster(t, testkit.Sluice(t)).Members[0]
	enableAuth(t, d)
	app := connect(t, "app", d)
	check(t, errOf(app.Put(bounded(t), "b/k", strings.Repeat("v", 64<<10))))
	check(t, errOf(runSluice(t, "tune", "--data-dir", d.Dir, "--set-rule", "user=app:read-bytes-per-second=1KiB")))
	for range 14 {
		if errOf(app.Get(testkit.Timeout(t, 200*time.Millisecond), "b/", clientv3.WithPrefix())) == nil {
			t.Log("a list has passed")
		}
	}
	eventually(t, func(context.Context) error {
		out, err := runSluice(t, "tune", "--advise", "--data-dir", d.Dir)
		if !strings.Contains(out, "--remove-rule user=app") {
			return errors.Join(errors.New(out), err)
		}
		return nil
	})
	awaitHistory(t, d, lastHour, `min: Calls were refused: .* The rule is user=app\.`)
}

func TestTopTellsClientsApartByCertificateAndOverJSON(t *testing.T) {
	t.Parallel()
	ca, d, secure := pki.NewCA(t, "ca"), testkit.Member(t, testkit.Sluice(t)), "https://"+need.Address(t)
	d.Extra = append(testkit.TLSFlags(t, "--", ca, ca.Issue(t, "member")), "--listen-client-urls="+secure+","+d.Client)
	testkit.Start(t, d)
	for _, name := range []string{"vault", "batch"} {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{secure}, TLS: ca.Issue(t, name).TLS(ca)})
		check(t, err)
		putRevision(t, client, "k")
		check(t, client.Close())
	}
	for _, host := range []string{"127.0.0.2", "127.0.0.3"} {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}
		request, err := http.NewRequestWithContext(bounded(t), http.MethodPost, d.Client+"/v3/kv/put",
			strings.NewReader(`{"key":"aw=="}`))
		check(t, err)
		response, err := (&http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}).RoundTrip(request)
		check(t, err)
		check(t, response.Body.Close())
	}
	got := topOf(t, "--data-dir", d.Dir)
	for _, row := range []topRow{
		rowNamed(got.Users.Rows, "CN=vault"), rowNamed(got.Users.Rows, "CN=batch"),
		rowNamed(got.Hosts.Rows, "127.0.0.2"), rowNamed(got.Hosts.Rows, "127.0.0.3"),
	} {
		if row.Writes == 0 {
			t.Fatalf("got %+v", got)
		}
	}
}
