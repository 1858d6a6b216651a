//go:build integration || long

package damage

import (
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/runtime/member"
	"sluice/stages/apply/members"
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

var (
	full      = flag.Bool("full", false, "run every case of the sweeps instead of a sample")
	writeDir  = flag.String("write-dir", "", "internal: write a fixture to this directory and exit")
	writeStop = flag.String("write-stop", "", "internal: how the fixture's writer ends")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *writeDir != "" {
		if err := writeFixture(*writeDir, shutdown(*writeStop)); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	testkit.Main(m)
}

// shutdown is how the member that wrote a fixture ended.
type shutdown string

const (
	killed  shutdown = "killed"  // SIGKILL: the last puts are only in the log
	stopped shutdown = "stopped" // clean stop: the database has every put
)

// fixture is the data directory of a stopped single member, with the data that the member acknowledged.
type fixture struct {
	dir      string
	data     map[string]string
	revision int64
}

const fixturePuts = 44

// fixturePut returns the i-th put. Some values share a sector, some span sectors, and one has a sector of zeros.
func fixturePut(i int) (key, value string) {
	key = fmt.Sprintf("key-%03d", i)
	if i == fixturePuts-6 {
		return key, strings.Repeat("\x00", 1100)
	}
	return key, strings.Repeat(fmt.Sprintf("value-%03d.", i), []int{60, 20, 1, 2}[i%4])
}

// newFixture builds a directory with several log segments and two snapshots. The daemon has no flag for the segment
// size, so the writer is a child process of the test binary.
func newFixture(t *testing.T, how shutdown) *fixture {
	t.Helper()
	f := &fixture{dir: filepath.Join(tempDir(t), "data"), data: map[string]string{}, revision: fixturePuts + 1}
	self, err := os.Executable()
	must(t, err)
	out, err := exec.CommandContext(t.Context(), self, "-write-dir", f.dir, "-write-stop", string(how)).CombinedOutput()
	var exit *exec.ExitError
	if signalled := errors.As(err, &exit) && !exit.Exited(); err != nil && (how != killed || !signalled) {
		t.Fatalf("write fixture: %v\n%s", err, out)
	}
	for i := range fixturePuts {
		key, value := fixturePut(i)
		f.data[key] = value
	}
	return f
}

func writeFixture(dir string, how shutdown) error {
	ctx, cancel := context.WithTimeout(context.Background(), wait.Limit)
	defer cancel()
	const url = "http://127.0.0.1:2" // never dialed: this member has no network
	m, err := member.New(ctx, member.Config{
		Name: "m1", DataDir: dir, AdvertiseClientURLs: []string{url}, AdvertisePeerURLs: []string{url},
		InitialCluster: "m1=" + url, InitialClusterToken: "etcd-cluster", NewCluster: true,
		Heartbeat: 100 * time.Millisecond, Election: time.Second, PreVote: true, LearnersMax: 1, TokenTTL: time.Minute,
		RequestBytesMax: 1 << 20, Version: members.Version{Major: 3, Minor: 7, Patch: 3},
		SnapshotCount: 16, CatchUpEntries: 5000, SegmentBytes: 4608, BatchInterval: time.Hour,
	})
	if err != nil {
		return err
	}
	m.Start(ctx)
	select {
	case <-m.Ready():
	case <-m.Done():
		return errors.Join(errors.New("the member stopped"), m.Err())
	}
	for i := range fixturePuts {
		key, value := fixturePut(i)
		put := &wire.PutRequest{Key: []byte(key), Value: []byte(value)}
		result, err := m.Propose(ctx, &wire.Request{Put: put}, propose.Client)
		if err != nil || result.Err != nil {
			return errors.Join(err, result.Err)
		}
		time.Sleep(5 * time.Millisecond) // lets snapshots keep pace, so that the layout varies little
	}
	if how == killed {
		return syscall.Kill(os.Getpid(), syscall.SIGKILL)
	}
	return m.Stop(ctx)
}

// files returns the paths that match pattern. Both are relative to the data directory.
func (f *fixture) files(t *testing.T, pattern string) []string {
	t.Helper()
	names, err := fs.Glob(os.DirFS(f.dir), pattern)
	if err != nil || len(names) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	return names
}

// read returns the content of a file, given its path relative to the data directory.
func (f *fixture) read(t *testing.T, file string) []byte {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(f.dir, file))
	must(t, err)
	return content
}

// mutation is one case of damage to one file.
type mutation struct {
	name  string
	file  string                      // relative to the data directory
	apply func(content []byte) []byte // returns the new content, or nil to remove the file
}

func zeroRange(file string, offset, length int) mutation {
	return mutation{fmt.Sprintf("%s: zero %d bytes at %d", file, length, offset), file, func(b []byte) []byte {
		clear(b[offset:min(offset+length, len(b))])
		return b
	}}
}

func flipBit(file string, offset, bit int) mutation {
	return mutation{fmt.Sprintf("%s: flip bit %d at %d", file, bit, offset), file, func(b []byte) []byte {
		b[offset] ^= 1 << bit
		return b
	}}
}

func truncateAt(file string, size int) mutation {
	return mutation{fmt.Sprintf("%s: truncate to %d", file, size), file, func(b []byte) []byte { return b[:size] }}
}

func removeFile(file string) mutation {
	return mutation{file + ": remove", file, func([]byte) []byte { return nil }}
}

// applyTo damages the data directory dir.
func (m mutation) applyTo(t *testing.T, dir string) {
	t.Helper()
	path := filepath.Join(dir, m.file)
	content, err := os.ReadFile(path)
	must(t, err)
	content = m.apply(content)
	if content == nil {
		must(t, os.Remove(path))
		return
	}
	must(t, os.WriteFile(path, content, 0o600))
}

// sample returns n evenly spaced cases that include the last one, or all cases with -full.
func sample(cases []mutation, n int) []mutation {
	if *full || len(cases) <= n {
		return cases
	}
	picked := make([]mutation, n)
	for i := range picked {
		picked[i] = cases[(i+1)*len(cases)/n-1]
	}
	return picked
}

// verdict classifies a start on a damaged directory.
type verdict string

const (
	intact    verdict = "intact"     // serves exactly the acknowledged data
	refused   verdict = "refused"    // exit status 1 with one fatal log line
	wrongData verdict = "wrong data" // serves, but keys, values or the revision differ
	fenced    verdict = "fenced"     // runs, but serves nothing, because the data does not match its stored sum
	crashed   verdict = "crashed"    // anything else: a panic, a signal, a hang
)

// outcome is the result of a start on a damaged directory.
type outcome struct {
	verdict  verdict
	detail   string   // refused: the fatal line; wrongData: the difference; crashed: the log
	keys     []string // wrongData: the keys that are missing, changed or unexpected
	modified bool     // refused: the start changed the files under member/
}

// try damages a copy of the fixture and starts the daemon on it.
func (f *fixture) try(t *testing.T, m mutation, flags ...string) outcome {
	t.Helper()
	d := testkit.MemberIn(t, tempDir(t), testkit.Sluice(t), flags...)
	defer func() { must(t, os.RemoveAll(d.Dir)) }()
	must(t, os.CopyFS(filepath.Join(d.Dir, "member"), os.DirFS(filepath.Join(f.dir, "member"))))
	passForOriginal(t, d.Dir)
	m.applyTo(t, d.Dir)
	return f.start(t, d)
}

// passForOriginal makes the copied data directory dir look like the original, because a start trusts the watermark only
// there. It writes the copied position into the watermark file of a new log and moves that file into dir.
func passForOriginal(t *testing.T, dir string) {
	t.Helper()
	path, scratch := filepath.Join(dir, logWatermark), filepath.Join(dir, "scratch")
	copied, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	must(t, err)
	w, err := wal.Create(wal.Config{Dir: scratch, TrackSyncs: true, SegmentBytes: logSector}, wal.Metadata{})
	must(t, err)
	must(t, w.Close())
	must(t, os.Rename(filepath.Join(scratch, filepath.Base(path)), path))
	must(t, os.RemoveAll(scratch))
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	const positionBytes = 20
	must(t, errors.Join(errorOf(file.Write(copied[:positionBytes])), file.Close()))
}

// start runs d, compares its data with the fixture's, and kills it.
func (f *fixture) start(t *testing.T, d *process.Daemon) (got outcome) {
	t.Helper()
	before := digests(t, filepath.Join(d.Dir, "member"))
	diagnosed := diagnose(t, d)
	defer diagnosed.wantAgreement(t, &got)
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	defer d.Kill()
	if strings.Contains(diagnosed.report, "stored sum of checksums") && !strings.Contains(diagnosed.report, "cannot start") {
		must(t, d.Spawn())
		testkit.AwaitLog(t, d, "fenced this member")
		return outcome{verdict: fenced}
	}
	err := d.Start(ctx)
	if err == nil {
		var result outcome
		if result, err = f.compare(ctx, d); err == nil {
			return result
		}
	}
	select {
	case <-d.Exited():
	case <-ctx.Done():
		return outcome{verdict: crashed, detail: fmt.Sprintf("neither serves nor exits: %v\n%s", err, d.Log())}
	}
	result := classifyExit(d)
	result.modified = !maps.Equal(before, digests(t, filepath.Join(d.Dir, "member")))
	return result
}

// compare reads all keys from a running daemon. It gives up when the daemon exits.
func (f *fixture) compare(ctx context.Context, d *process.Daemon) (outcome, error) {
	client, err := d.Connect()
	if err != nil {
		return outcome{}, err
	}
	defer func() { _ = client.Close() }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	exited := d.Exited()
	go func() {
		select {
		case <-exited:
			cancel()
		case <-ctx.Done():
		}
	}()
	response, err := client.Get(ctx, "", clientv3.WithPrefix())
	if err != nil {
		return outcome{}, err
	}
	differing := maps.Clone(f.data)
	for _, kv := range response.Kvs {
		if want, ok := f.data[string(kv.Key)]; ok && want == string(kv.Value) {
			delete(differing, string(kv.Key))
		} else {
			differing[string(kv.Key)] = ""
		}
	}
	if len(differing) == 0 && response.Header.Revision == f.revision {
		return outcome{verdict: intact}, nil
	}
	keys := slices.Sorted(maps.Keys(differing))
	return outcome{verdict: wrongData, keys: keys, detail: fmt.Sprintf("revision %d, want %d; %d keys differ: %q",
		response.Header.Revision, f.revision, len(keys), keys[:min(len(keys), 5)])}, nil
}

// classifyExit classifies a daemon that has exited.
func classifyExit(d *process.Daemon) outcome {
	var fatal []string
	for line := range strings.Lines(d.Log()) {
		if strings.Contains(line, `"level":"fatal"`) {
			fatal = append(fatal, strings.TrimSpace(line))
		}
	}
	if d.State().ExitCode() != 1 || len(fatal) != 1 || strings.Contains(d.Log(), "goroutine ") {
		return outcome{verdict: crashed, detail: fmt.Sprintf("%v\n%s", d.State(), d.Log())}
	}
	return outcome{verdict: refused, detail: fatal[0]}
}

// digests returns the hash of each regular file under dir.
func digests(t *testing.T, dir string) map[string][sha256.Size]byte {
	t.Helper()
	sums := map[string][sha256.Size]byte{}
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || entry.Name() == snap.BallastName { // it holds no data
			return err
		}
		content, err := os.ReadFile(path)
		sums[path] = sha256.Sum256(content)
		return err
	}))
	return sums
}

// tempDir returns a directory for the test, in memory if there is room: no test here depends on a real fsync.
func tempDir(t *testing.T) string {
	t.Helper()
	var stat syscall.Statfs_t
	if err := syscall.Statfs("/dev/shm", &stat); err != nil || stat.Bavail*uint64(stat.Bsize) < 1<<30 {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp("/dev/shm", "sluice-damage-")
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	return dir
}

var must = testkit.Check

func TestHarnessComparesAllData(t *testing.T) {
	for _, how := range []shutdown{killed, stopped} {
		f := newFixture(t, how)
		if segments := f.files(t, "member/wal/*.wal"); len(segments) < 3 {
			t.Errorf("%s: segments %v, want at least 3", how, segments)
		}
		nothing := zeroRange("member/snap/db", 0, 0)
		if got := f.try(t, nothing); got.verdict != intact {
			t.Errorf("%s, undamaged: %+v", how, got)
		}
		f.data["never written"] = "x"
		if got := f.try(t, nothing); got.verdict != wrongData || len(got.keys) != 1 {
			t.Errorf("%s, one key missing: %+v", how, got)
		}
	}
}
