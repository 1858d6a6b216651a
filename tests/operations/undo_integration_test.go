//go:build integration || long

package operations

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// undoTest is one member, on which sluice history and sluice revert are run.
type undoTest struct {
	*testing.T
	member *process.Daemon
	client *clientv3.Client
}

// onSluiceAndEtcd runs test against a member of each kind.
func onSluiceAndEtcd(t *testing.T, flags []string, test func(undoTest)) {
	t.Parallel()
	for name, program := range map[string]string{"sluice": testkit.Sluice(t), "etcd": need.Oracle(t).Etcd} {
		t.Run(name, func(t *testing.T) {
			d := newCluster(t, program).Members[0]
			d.Extra = slices.Concat(d.Extra, flags)
			startDaemon(t, d)
			test(undoTest{t, d, connect(t, "", d)})
		})
	}
}

// do commits ops as one transaction, and returns its revision.
func (u undoTest) do(ops ...clientv3.Op) string {
	u.Helper()
	response, err := u.client.Txn(bounded(u.T)).Then(ops...).Commit()
	check(u.T, err)
	return fmt.Sprint(response.Header.Revision)
}

func (u undoTest) put(key, value string, options ...clientv3.OpOption) string {
	u.Helper()
	return u.do(clientv3.OpPut(key, value, options...))
}

// fill writes keys numbered from 0, in transactions of opsMax puts, and returns the last revision.
func (u undoTest) fill(prefix string, keys, opsMax int, value string) string {
	u.Helper()
	var ops []clientv3.Op
	for i := range keys {
		ops = append(ops, clientv3.OpPut(fmt.Sprintf("%s%04d", prefix, i), value))
	}
	var writers errgroup.Group
	writers.SetLimit(64)
	ctx := bounded(u.T)
	for batch := range slices.Chunk(ops, opsMax) {
		writers.Go(func() error { return errOf(u.client.Txn(ctx).Then(batch...).Commit()) })
	}
	check(u.T, writers.Wait())
	return u.do()
}

func (u undoTest) deletePrefix(prefix string) string {
	u.Helper()
	return u.do(clientv3.OpDelete(prefix, clientv3.WithPrefix()))
}

func (u undoTest) compact(revision string) {
	u.Helper()
	n, err := strconv.ParseInt(revision, 10, 64)
	check(u.T, err)
	check(u.T, errOf(u.client.Compact(bounded(u.T), n, clientv3.WithCompactPhysical())))
}

func (u undoTest) lease() clientv3.LeaseID {
	u.Helper()
	lease, err := u.client.Grant(bounded(u.T), 3600)
	check(u.T, err)
	return lease.ID
}

// state returns the value and lease of every key.
func (u undoTest) state() map[string]string {
	u.Helper()
	response, err := u.client.Get(bounded(u.T), "", clientv3.WithPrefix())
	check(u.T, err)
	state := map[string]string{}
	for _, kv := range response.Kvs {
		state[string(kv.Key)] = string(kv.Value)
		if kv.Lease != 0 {
			state[string(kv.Key)] += fmt.Sprint(" with lease ", kv.Lease)
		}
	}
	return state
}

func (u undoTest) wantState(want map[string]string) {
	u.Helper()
	if got := u.state(); !maps.Equal(got, want) {
		u.Fatalf("got %d keys: %.1000s\nwant %d: %.1000s", len(got), fmt.Sprint(got), len(want), fmt.Sprint(want))
	}
}

// command prepares a subcommand for the member. Later flags override earlier ones.
func (u undoTest) command(verb string, args ...string) *exec.Cmd {
	args = append([]string{verb, "--endpoint", u.member.Client, "--timeout=1m"}, args...)
	return exec.CommandContext(bounded(u.T), testkit.Sluice(u.T), args...)
}

// run checks a subcommand's exit code, and returns all that it printed with single spaces between columns.
func (u undoTest) run(code int, verb string, args ...string) string {
	u.Helper()
	cmd := u.command(verb, args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		u.Fatalf("sluice %s %q: %v, want exit code %d:\n%.3000s", verb, args, err, code, out)
	}
	var text strings.Builder
	for line := range strings.Lines(string(out)) {
		text.WriteString(strings.Join(strings.Fields(line), " ") + "\n")
	}
	return text.String()
}

func (u undoTest) wantText(got string, parts ...string) {
	u.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			u.Errorf("the output lacks %q; it ends with:\n%s", part, got[max(0, len(got)-2000):])
		}
	}
}

func TestRevertPreviewsAndThenWritesWhatWatchersSee(t *testing.T) {
	onSluiceAndEtcd(t, nil, func(u undoTest) {
		alive, expired := u.lease(), u.lease()
		for _, key := range []string{"/a/deleted", "/a/edited", "/a/same", "/a/\xff\x00", "/a0"} {
			u.put(key, "old")
		}
		u.put("/a/empty", "")
		u.put("/a/detached", "old", clientv3.WithLease(alive))
		u.put("/a/leased", "old", clientv3.WithLease(alive))
		target := u.put("/a/lock", "old", clientv3.WithLease(expired))
		want := u.state()

		check(u.T, errOf(u.client.Revoke(bounded(u.T), expired)))
		for _, key := range []string{"/a/deleted", "/a/empty", "/a/leased", "/a/\xff"} {
			u.deletePrefix(key)
		}
		u.put("/a/same", "old")
		u.put("/a/detached", "old")
		for _, key := range []string{"/a/edited", "/a/created", "/a0"} {
			u.put(key, "new")
		}
		base, before := u.do(), u.state()
		args := []string{"--prefix", "/a/", "--to-revision", target}
		u.wantText(u.run(0, "revert", args...),
			`delete /a/created "new" -`, `create /a/deleted - "old"`, `update /a/edited "new" "old"`,
			`create "/a/\xff\x00" - "old"`, fmt.Sprintf(`skip /a/lock - "old" lease %016x, expired`, expired),
			"Would revert 7 of 8", "--apply --unchanged-since "+base)
		if now := u.do(); now != base {
			u.Fatalf("the preview moved the revision from %s to %s", base, now)
		}

		watch := u.client.Watch(bounded(u.T), "/a", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		<-watch
		u.wantText(u.run(0, "revert", append(args, "--apply")...), "Left /a/lock: its lease has expired", "Reverted 7 of 8")
		delete(want, "/a/lock")
		want["/a0"] = "new"
		u.wantState(want)
		var seen []string
		for _, event := range (<-watch).Events {
			seen = append(seen, fmt.Sprint(event.Type, " ", string(event.Kv.Key)))
		}
		if want := []string{
			"DELETE /a/created", "PUT /a/deleted", "PUT /a/detached", "PUT /a/edited", "PUT /a/empty", "PUT /a/leased",
			"PUT /a/\xff\x00",
		}; !slices.Equal(seen, want) {
			u.Errorf("the watcher saw %q, want %q", seen, want)
		}

		u.put("\x00", "the first key")
		u.put("\xff\xff", "the last key")
		u.run(0, "revert", "--prefix", `""`, "--to-revision", base, "--apply")
		u.wantState(before)
		u.wantText(u.run(0, "revert", "--prefix", "/nothing/", "--to-revision", target, "--apply"), "Nothing to do")
	})
}

// fillBeyondAPipe writes 1,000 keys that take 180 KB to list.
func (u undoTest) fillBeyondAPipe(prefix string) string {
	return u.fill(prefix, 1000, 100, strings.Repeat("\x00", 40))
}

// pauseBeforeWriting starts a revert of those keys, and returns when it is blocked printing the difference. resume
// checks its exit code and returns its output.
func (u undoTest) pauseBeforeWriting(args ...string) (resume func(code int) string) {
	cmd := u.command("revert", append(args, "--apply")...)
	pipe, err := cmd.StdoutPipe()
	check(u.T, err)
	cmd.Stderr = cmd.Stdout
	check(u.T, cmd.Start())
	out := bufio.NewReader(pipe)
	check(u.T, errOf(out.Peek(1)))
	return func(code int) string {
		u.Helper()
		text, err := io.ReadAll(out)
		if err = errors.Join(err, cmd.Wait()); cmd.ProcessState.ExitCode() != code {
			u.Fatalf("got %v, want exit code %d:\n%s", err, code, text[max(0, len(text)-500):])
		}
		return string(text)
	}
}

// stallingProxy passes the first bytes of one client to the member, and then closes stalled.
func (u undoTest) stallingProxy(bytesMax int64) (endpoint string, stalled <-chan struct{}, disconnect func()) {
	listener, err := net.Listen("tcp", need.Address(u.T))
	check(u.T, err)
	ctx, disconnect := context.WithCancel(u.Context())
	done := make(chan struct{})
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go func() {
		defer close(done)
		client, err := listener.Accept()
		if err != nil {
			return
		}
		context.AfterFunc(ctx, func() { _ = client.Close() })
		member, err := net.Dial("tcp", strings.TrimPrefix(u.member.Client, "http://"))
		if err != nil {
			return
		}
		context.AfterFunc(ctx, func() { _ = member.Close() })
		go func() { _, _ = io.Copy(client, member) }()
		_, _ = io.CopyN(member, client, bytesMax)
	}()
	return listener.Addr().String(), done, disconnect
}
