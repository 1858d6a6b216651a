//go:build integration || long

package testkit_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/internal/mailboxes"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// settings asks a running member for the values in effect.
func settings(t *testing.T, d *process.Daemon) map[string]string {
	t.Helper()
	args := []string{"tune", "--data-dir", d.Dir, "-o", "json"}
	for _, name := range mailboxes.Names() {
		args = append(args, "mailbox-"+name)
	}
	out, err := exec.CommandContext(testkit.Within(t, time.Minute), testkit.Sluice(t), args...).CombinedOutput()
	if err != nil {
		t.Fatalf("settings of %s: %v\n%s", d.Name, err, out)
	}
	var list []struct{ Name, Value string }
	testkit.Check(t, json.Unmarshal(out, &list))
	values := map[string]string{}
	for _, s := range list {
		values[s.Name] = s.Value
	}
	return values
}

// profiling lets servesWithGRPCGo see a member's goroutines.
const profiling = "--enable-pprof"

// servesWithGRPCGo reports whether grpc-go's transport serves a client's connection.
func servesWithGRPCGo(t *testing.T, d *process.Daemon) bool {
	t.Helper()
	ctx := testkit.Within(t, time.Minute)
	_, err := testkit.Connect(t, d).MemberList(ctx, clientv3.WithSerializable())
	testkit.Check(t, err)
	page, err := d.Page(ctx, "/debug/pprof/goroutine?debug=1")
	testkit.Check(t, err)
	stacks, err := io.ReadAll(page)
	testkit.Check(t, errors.Join(err, page.Close()))
	return bytes.Contains(stacks, []byte("grpc/internal/transport.(*http2Server)"))
}

func wantTestFlags(t *testing.T, members ...*process.Daemon) {
	t.Helper()
	for _, d := range members {
		if !servesWithGRPCGo(t, d) {
			t.Errorf("%s does not serve with grpc-go", d.Name)
		}
		values := settings(t, d)
		for _, name := range mailboxes.Names() {
			if got := values["mailbox-"+name]; got != "1" {
				t.Errorf("%s has mailbox-%s=%q, want 1", d.Name, name, got)
			}
		}
	}
}

func TestFlagsReachAMemberAtEveryStart(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t, profiling)
	wantTestFlags(t, d)

	d.Kill()
	d.Extra, d.Env, d.Under = []string{profiling}, []string{"GOGC=50"}, []string{"env"}
	testkit.Start(t, d)
	wantTestFlags(t, d)
}

func TestAMembersOwnFlagTakesPrecedence(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t, profiling, "--mailbox-apply=7", "--transport=native")
	if servesWithGRPCGo(t, d) {
		t.Error("--transport=native had no effect")
	}
	values := settings(t, d)
	if values["mailbox-apply"] != "7" || values["mailbox-persist"] != "1" {
		t.Errorf("got %v, want mailbox-apply=7 and mailbox-persist=1", values)
	}
}

func TestFlagsReachFoundersAndJoiners(t *testing.T) {
	t.Parallel()
	c := testkit.StartCluster(t, testkit.Spec{Size: 3, Flags: []string{profiling, "--strict-reconfig-check=false"}})
	ctx := testkit.Within(t, time.Minute)
	_, err := c.Add(ctx, testkit.Sluice(t), false)
	testkit.Check(t, err)
	testkit.Check(t, c.Await(ctx))
	wantTestFlags(t, c.Members...)
	testkit.SameHashes(ctx, t, c.Members...)
}

// etcd refuses to start with a flag that it does not know, so a healthy etcd has received neither.
func TestFlagsFollowTheProgramInAMixedCluster(t *testing.T) {
	t.Parallel()
	sluice, etcd := testkit.Sluice(t), need.Oracle(t).Etcd
	c := testkit.StartCluster(t, testkit.Spec{Programs: []string{sluice, etcd, sluice}, Flags: []string{profiling}})
	wantTestFlags(t, c.Members[0], c.Members[2])

	for i, program := range []string{etcd, sluice} {
		d := c.Members[i]
		testkit.Check(t, d.Stop())
		d.Program = program
		testkit.Start(t, d)
	}
	wantTestFlags(t, c.Members[1:]...)
}

// The first release has no --transport, and would refuse to start with it.
func TestFlagsDoNotReachAnOlderRelease(t *testing.T) {
	t.Parallel()
	d := testkit.Member(t, need.FirstRelease(t), profiling)
	testkit.Start(t, d)
	testkit.Check(t, d.Stop())
	d.Program = testkit.Sluice(t)
	testkit.Start(t, d)
	wantTestFlags(t, d)
}
