//go:build integration || long

package scenarios

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/server/admin"
	"sluice/tests/testkit"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

const rootName, rootPassword = "root", "p"

// startTunable starts three members with slow commits and authentication, and returns root's client of each.
func startTunable(t *testing.T, flags ...string) (s *scene, clients []*clientv3.Client) {
	p := quietPlan(append(flags, "--bcrypt-cost=4")...)
	p.sync, p.delay = 30*time.Millisecond, 20*time.Millisecond
	s = startScene(t, p)
	first := s.client(s.members[0])
	_, errUser := first.UserAdd(t.Context(), rootName, rootPassword)
	_, errRole := first.UserGrantRole(t.Context(), rootName, rootName)
	_, errEnable := first.AuthEnable(t.Context())
	testkit.Check(t, errors.Join(errUser, errRole, errEnable))
	wait.Advance(time.Second)
	for _, m := range s.members {
		client, err := clientv3.New(clientv3.Config{
			Endpoints: []string{m.ClientURL}, Logger: zap.NewNop(), DialOptions: s.host.DialOptions(),
			Username: rootName, Password: rootPassword,
		})
		testkit.Check(t, err)
		t.Cleanup(func() { _ = client.Close() })
		clients = append(clients, client)
	}
	return s, clients
}

// tune sends changes, which are a JSON object, to the admin API of m.
func (s *scene) tune(m *member, query, changes string) {
	url := m.ClientURL + admin.Path + query
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodPut, url, strings.NewReader(changes))
	testkit.Check(s.t, err)
	request.SetBasicAuth(rootName, rootPassword)
	request.Header.Set("Content-Type", "application/json")
	response, err := s.host.HTTP.Do(request)
	testkit.Check(s.t, err)
	body, err := io.ReadAll(response.Body)
	testkit.Check(s.t, errors.Join(err, response.Body.Close()))
	if response.StatusCode != http.StatusOK {
		s.t.Fatalf("%s has refused %s: %s", m.Name, changes, body)
	}
}

func TestEachMemberEndsOnlyTheAlarmThatItsHigherQuotaCures(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s, clients := startTunable(t, "--quota-backend-bytes=1MiB", "--auto-defrag")
		put := func(client *clientv3.Client) error {
			_, err := client.Put(t.Context(), "k", strings.Repeat("v", 50<<10))
			return err
		}
		for err := error(nil); !errors.Is(err, rpctypes.ErrNoSpace); err = put(clients[0]) {
			testkit.Check(t, err)
		}
		for _, client := range clients { // each member raises its own alarm
			if err := put(client); !errors.Is(err, rpctypes.ErrNoSpace) {
				t.Fatalf("a put under the alarm: %v", err)
			}
		}
		alarms := func() []*pb.AlarmMember {
			wait.Advance(15 * time.Second)
			list, err := clients[0].AlarmList(t.Context())
			testkit.Check(t, err)
			return list.Alarms
		}
		raised := len(alarms())

		const higher = `{"quota-backend-bytes": "64MiB"}`
		s.tune(s.members[0], "", higher)
		if left := alarms(); len(left) != raised-1 {
			t.Errorf("of %d alarms, these are left: %v", raised, left)
		}
		s.tune(s.members[1], "", higher)
		s.tune(s.members[2], "", higher)
		s.isolate(s.members[2]) // its proposal is lost
		wait.Advance(20 * time.Second)
		s.heal()
		if left := alarms(); len(left) > 0 {
			t.Errorf("these alarms are left: %v", left)
		}
		for _, client := range clients {
			testkit.Check(t, put(client))
		}
	})
}

func TestATemporaryChangeEndsOnAMemberWithoutAQuorum(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s, _ := startTunable(t)
		m := s.leader()
		capacity := func() int { return s.metrics(m).count("sluice_mailbox_capacity", "watch") }
		before := capacity()
		s.tune(m, "?"+admin.ForParameter+"=1m", `{"mailbox-watch": "3"}`)
		s.isolate(m)
		if wait.Advance(59 * time.Second); capacity() != 3 {
			t.Errorf("the capacity is %d before the end", capacity())
		}
		if wait.Advance(2 * time.Second); capacity() != before {
			t.Errorf("the capacity is %d after the end, want %d", capacity(), before)
		}
	})
}
