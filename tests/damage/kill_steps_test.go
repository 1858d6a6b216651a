//go:build long && linux && (amd64 || arm64)

package damage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// killRun is one cluster in which one member, the victim, is killed at one step of an operation.
type killRun struct {
	t       *testing.T
	cluster *process.Cluster
	victim  *process.Daemon
	control string
	step    int

	// The acknowledged changes.
	keys     []string
	alarms   map[uint64]bool // raised or cleared; absent while the outcome is unknown
	promoted bool
}

// TestKillAtEveryStep kills a member before each file-changing system call of an operation and restarts it.
func TestKillAtEveryStep(t *testing.T) {
	for _, scenario := range []struct {
		name    string
		members int
		stride  int // between the steps of the sample
		run     func(*killRun) error
	}{
		{"install", 3, 13, (*killRun).install},
		{"defragment", 3, 15, (*killRun).defragment},
		{"defragment alone", 1, 5, (*killRun).defragment},
		{"promote on leader", 1, 4, func(r *killRun) error { return r.promote(0) }},
		{"promote on learner", 1, 4, func(r *killRun) error { return r.promote(1) }},
		{"alarms", 3, 11, (*killRun).changeAlarms},
		{"alarms alone", 1, 3, (*killRun).changeAlarms},
	} {
		t.Run(scenario.name, func(t *testing.T) {
			t.Parallel()
			if *full {
				scenario.stride = 1
			}
			kills := 0
			for step, hit := scenario.stride, true; hit; step += scenario.stride {
				hit = false
				t.Run(strconv.Itoa(step), func(t *testing.T) {
					r := newKillRun(t, scenario.members, step)
					hit = r.restart(scenario.run(r))
					if hit {
						kills++
					}
					r.retry(r.check)
				})
			}
			t.Logf("%d kills", kills)
			if kills == 0 {
				t.Error("the kill switch never fired")
			}
		})
	}
}

func newKillRun(t *testing.T, members, step int) *killRun {
	dir := tempDir(t)
	cluster := testkit.Describe(t, testkit.Spec{Size: members, Dir: dir, Flags: []string{
		"--heartbeat-interval=20", "--election-timeout=200", "--strict-reconfig-check=false",
		"--snapshot-count=30", "--snapshot-catchup-entries=1",
	}})
	return &killRun{t: t, cluster: cluster, control: filepath.Join(dir, "kill"), step: step, alarms: map[uint64]bool{}}
}

// choose makes d the victim from its next start on.
func (r *killRun) choose(d *process.Daemon) {
	self, err := os.Executable()
	must(r.t, err)
	r.victim, d.Under = d, []string{self, killSwitchVerb, r.control, filepath.Join(d.Dir, "member")}
}

// start starts the cluster, commits some keys to the first member's database, and returns a client of that member.
func (r *killRun) start() *clientv3.Client {
	must(r.t, r.cluster.Start(r.t.Context()))
	c := testkit.Connect(r.t, r.cluster.Members[0])
	r.fill(c, 8)
	must(r.t, hashDatabase(r.t.Context(), c))
	return c
}

func (r *killRun) arm() {
	must(r.t, os.WriteFile(r.control+".new", []byte(strconv.Itoa(r.step)), 0o600))
	must(r.t, os.Rename(r.control+".new", r.control))
}

func (r *killRun) fill(c *clientv3.Client, keys int) {
	for range keys {
		r.retry(func(ctx context.Context) error { return r.put(ctx, c) })
	}
}

func killRunValue(key string) string { return strings.Repeat(key, 150) }

func (r *killRun) put(ctx context.Context, c *clientv3.Client) error {
	key := fmt.Sprint("key-", len(r.keys))
	_, err := c.Put(ctx, key, killRunValue(key))
	if err == nil {
		r.keys = append(r.keys, key)
	}
	return err
}

type killStep = func(context.Context) error

// repeatUntilDone repeats step until it succeeds, because an election can interrupt any request.
func repeatUntilDone(ctx context.Context, step killStep) error {
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		attempt, cancel := context.WithTimeout(ctx, 3*time.Second)
		err := step(attempt)
		cancel()
		if err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
	}
}

func (r *killRun) retry(step killStep) {
	r.t.Helper()
	must(r.t, repeatUntilDone(r.t.Context(), step))
}

// untilKilled runs the steps, then has the victim commit their effects to its database. It stops when the victim dies.
func (r *killRun) untilKilled(steps ...killStep) error {
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	exited := r.victim.Exited()
	go func() {
		<-exited
		cancel()
	}()
	commit := func(ctx context.Context) error {
		if err := r.cluster.Await(ctx); err != nil {
			return err
		}
		return hashDatabase(ctx, testkit.Connect(r.t, r.victim))
	}
	for _, step := range append(steps, commit) {
		if err := repeatUntilDone(ctx, step); err != nil {
			return err
		}
	}
	return nil
}

// install lets a member fall so far behind that it needs a snapshot. The steps of its start count too.
func (r *killRun) install() error {
	c := r.start()
	r.choose(r.cluster.Members[2])
	must(r.t, r.victim.Stop())
	r.fill(c, 130)
	r.arm()
	must(r.t, r.victim.Spawn())
	return r.untilKilled(func(context.Context) error {
		if !strings.Contains(r.victim.Log(), `"applied snapshot"`) {
			return errors.New("no snapshot was installed")
		}
		return nil
	})
}

func (r *killRun) defragment() error {
	r.choose(r.cluster.Members[0])
	c := r.start()
	put := func(ctx context.Context) error { return r.put(ctx, c) }
	r.arm()
	return r.untilKilled(put, func(ctx context.Context) error {
		concurrent := make(chan error, 1)
		go func() { concurrent <- errors.Join(put(ctx), put(ctx)) }()
		return errors.Join(errorOf(c.Defragment(ctx, r.victim.Client)), <-concurrent)
	}, put)
}

// promote makes a second voter, so that the cluster has no quorum unless the victim, member 0 or 1, recovers.
func (r *killRun) promote(victim int) error {
	if victim == 0 {
		r.choose(r.cluster.Members[0])
	}
	c := r.start()
	learner, err := r.cluster.Announce(r.t.Context(), testkit.Sluice(r.t), true)
	must(r.t, err)
	r.choose(r.cluster.Members[victim])
	must(r.t, learner.Spawn())
	r.retry(func(context.Context) error { return published(learner) })
	id, err := r.cluster.ID(r.t.Context(), learner)
	must(r.t, err)
	r.arm()
	return r.untilKilled(func(ctx context.Context) error {
		_, err := c.MemberPromote(ctx, id)
		r.promoted = err == nil
		return err
	}, func(ctx context.Context) error { return r.put(ctx, c) })
}

func (r *killRun) changeAlarms() error {
	r.choose(r.cluster.Members[0])
	c := r.start()
	change := func(member uint64, kind pb.AlarmType, action pb.AlarmRequest_AlarmAction) killStep {
		return func(ctx context.Context) error {
			delete(r.alarms, member)
			_, err := pb.NewMaintenanceClient(c.ActiveConnection()).Alarm(ctx,
				&pb.AlarmRequest{Action: action, MemberID: member, Alarm: kind})
			if err != nil {
				return err
			}
			r.alarms[member] = action == pb.AlarmRequest_ACTIVATE
			return hashDatabase(ctx, c)
		}
	}
	r.arm()
	return r.untilKilled(
		change(1, pb.AlarmType_NOSPACE, pb.AlarmRequest_ACTIVATE),
		change(2, pb.AlarmType_CORRUPT, pb.AlarmRequest_ACTIVATE),
		change(2, pb.AlarmType_CORRUPT, pb.AlarmRequest_DEACTIVATE),
		change(1, pb.AlarmType_NOSPACE, pb.AlarmRequest_DEACTIVATE))
}

// published is a readiness check that also works for a learner.
func published(d *process.Daemon) error {
	if !strings.Contains(d.Log(), `"published local member`) {
		return fmt.Errorf("%s is not ready\n%s", d.Name, d.Log())
	}
	return nil
}

// restart starts the victim again and reports whether the switch killed it. If not, it is killed now, after the last
// step.
func (r *killRun) restart(operation error) (hit bool) {
	r.victim.Kill()
	_, call, hit := strings.Cut(r.victim.Log(), killSwitchNotice)
	if hit {
		r.t.Log("killed before", strings.SplitN(call, "\n", 2)[0])
	} else if operation != nil {
		r.t.Fatalf("%v\n%s", operation, r.victim.Log())
	}
	r.victim.Under = nil
	must(r.t, r.victim.Spawn())
	r.retry(func(context.Context) error { return published(r.victim) })
	return hit
}

// check verifies that every member has the acknowledged changes and the same state.
func (r *killRun) check(ctx context.Context) error {
	var states []string
	for _, d := range r.cluster.Members {
		state, err := r.stateOf(ctx, d)
		if err != nil {
			return fmt.Errorf("%s: %w", d.Name, err)
		}
		states = append(states, state)
	}
	states = slices.Compact(states)
	if len(states) > 1 {
		return fmt.Errorf("the members differ: %.300q", states)
	}
	return nil
}

// stateOf checks d's own copy of the acknowledged changes and describes its alarms, voters and keys. It uses only
// requests that a learner serves.
func (r *killRun) stateOf(ctx context.Context, d *process.Daemon) (string, error) {
	c, err := d.Connect()
	if err != nil {
		return "", err
	}
	defer func() { _ = c.Close() }()
	all, getErr := c.Get(ctx, "", clientv3.WithPrefix(), clientv3.WithSerializable())
	status, statusErr := c.Status(ctx, d.Client)
	membership, membersErr := membershipOf(d)
	if err := errors.Join(getErr, statusErr, membersErr); err != nil {
		return "", err
	}
	values := map[string]string{}
	for _, kv := range all.Kvs {
		values[string(kv.Key)] = string(kv.Value)
	}
	for _, key := range r.keys {
		if values[key] != killRunValue(key) {
			return "", fmt.Errorf("%s is lost", key)
		}
	}
	for member, raised := range r.alarms {
		if strings.Contains(fmt.Sprint(status.Errors), fmt.Sprint("memberID:", member)) != raised {
			return "", fmt.Errorf("alarms %q, acknowledged %v", status.Errors, r.alarms)
		}
	}
	if r.promoted && strings.Contains(membership, "isLearner") {
		return "", fmt.Errorf("the promotion is lost: %s", membership)
	}
	return fmt.Sprint(all.Header.Revision, status.Errors, membership, all.Kvs), nil
}

func membershipOf(d *process.Daemon) (string, error) {
	client := d.HTTP()
	defer client.CloseIdleConnections()
	response, err := client.Get(d.Peer + "/members")
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(response.Body)
	if err == nil && !strings.Contains(string(body), d.Peer) {
		err = fmt.Errorf("the member does not list itself: %s", body)
	}
	return string(body), errors.Join(err, response.Body.Close())
}
