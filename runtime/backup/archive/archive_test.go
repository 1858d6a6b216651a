package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"sluice/mailbox"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/replay"
	"sluice/runtime/backup/archive/store"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
)

var errStore = errors.New("the store has failed")

// faulty is a store that consults a fault before each call.
type faulty struct {
	store.Store
	fault atomic.Pointer[func(op, name string) error]
}

func (f *faulty) set(fault func(op, name string) error) { f.fault.Store(&fault) }

func (f *faulty) check(op, name string) error {
	if fault := f.fault.Load(); fault != nil && *fault != nil {
		return (*fault)(op, name)
	}
	return nil
}

func (f *faulty) Put(ctx context.Context, name string, data []byte) error {
	if err := f.check("put", name); err != nil {
		return err
	}
	if err := f.Store.Put(ctx, name, data); err != nil {
		return err
	}
	return f.check("respond", name)
}

func (f *faulty) List(ctx context.Context, dir string, within store.Span) ([]string, error) {
	if err := f.check("list", dir); err != nil {
		return nil, err
	}
	return f.Store.List(ctx, dir, within)
}

func (f *faulty) Delete(ctx context.Context, name string) error {
	if err := f.check("delete", name); err != nil {
		return err
	}
	return f.Store.Delete(ctx, name)
}

// rig is the stage of a sole member, with a real apply stage and database, and a log in memory.
type rig struct {
	t      *testing.T
	source replay.Source
	store  *faulty
	stage  *Stage
	board  *announce.Board
	apply  *apply.Stage
	in     *mailbox.Mailbox[apply.Message]
	ended  chan struct{} // of the stage

	applied     atomic.Uint64
	unsynced    atomic.Uint64 // the first entry that the WAL lacks, or 0
	clockError  atomic.Int64
	openReaders atomic.Int32
	pinned      atomic.Pointer[backend.SnapshotStream]

	mu      sync.Mutex
	entries []*raftpb.Entry
	purged  uint64 // the entries up to here cannot be read
}

// withRig runs a test in virtual time. The archive has its first base unless prepare prevents it.
func withRig(t *testing.T, options Options, prepare func(*rig), test func(*testing.T, *rig)) {
	dir := t.TempDir()
	bubble.Test(t, func(t *testing.T) {
		options.URL = filepath.Join(dir, "objects")
		must(t, os.Mkdir(options.URL, 0o700))
		cfg, err := Configure(options)
		must(t, err)
		db, err := backend.Open(backend.Config{Path: filepath.Join(dir, "db"), UnsafeNoFsync: true, MappingBytes: 1 << 28})
		must(t, err)
		r := &rig{
			t: t, source: replay.Source{Location: options.Location}, store: &faulty{Store: cfg.Store},
			in: mailbox.New[apply.Message](mailbox.Config{}), ended: make(chan struct{}),
		}
		feed, ready := NewFeed(), make(chan struct{})
		r.apply, err = apply.New(apply.Config{
			Log: r.in.Receiver(), Out: r, Backend: db, Applied: feed.Applied, CheckpointEntries: 1 << 40,
			ServerVersion: members.Version{Major: 3, Minor: 7},
		})
		must(t, err)
		env := worker.Env{ID: 1, Log: zap.NewNop(), Election: time.Second, RequestTimeout: time.Second}
		r.board = announce.New(env, announce.Config{Applied: r.applied.Load})
		cfg.Store, cfg.ClusterID, cfg.SnapDir, cfg.Feed, cfg.Ready = r.store, 7, dir, feed, ready
		cfg.Member, cfg.Database, cfg.Board, cfg.Applied = r, r, r.board, r.applied.Load
		cfg.NewReader = func() LogReader { return &memoryReader{rig: r} }
		cfg.AwaitStored = r.awaitStored
		cfg.Members = func() []members.Member { return []members.Member{{ID: 1}} }
		cfg.Connected = func(uint64) bool { return true }
		cfg.CheckRoom = func(int64) error { return r.store.check("room", "") }
		cfg.Wall = func(now time.Time) time.Time { return now.Add(time.Duration(r.clockError.Load())) }
		cfg.Metrics = NewMetrics(prometheus.NewRegistry())
		r.stage = New(env, cfg, Log{Revision: 1})
		ctx, cancel := context.WithCancel(t.Context())
		var loops sync.WaitGroup
		loops.Go(func() { _ = db.Run(ctx) })
		loops.Go(func() { _ = r.apply.Run(ctx) })
		loops.Go(func() { _ = r.stage.Run(ctx); close(r.ended) })
		defer func() {
			cancel()
			loops.Wait()
			r.apply.Close()
			_ = db.Close() // its context has ended
		}()
		r.put(1)
		if prepare != nil {
			prepare(r)
		}
		close(ready)
		settle()
		test(t, r)
	})
}

// settle lets the stage upload. The stage can wake at the same instant as the test, so settle also waits until it is
// idle again. Only then may the test change the store's files.
func settle() { wait.Advance(2 * time.Second) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (r *rig) Leader() uint64                                    { return 1 }
func (r *rig) Term() uint64                                      { return 1 }
func (r *rig) Fenced() error                                     { return nil }
func (r *rig) Barrier(context.Context, *tracing.Trip) error      { return nil }
func (r *rig) Revision() int64                                   { return r.apply.Revision() }
func (r *rig) Size() (total, inUse int64)                        { return r.apply.Size() }
func (r *rig) Events(context.Context, wire.EventBatch) error     { return nil }
func (r *rig) Leases(context.Context, []apply.LeaseChange) error { return nil }
func (r *rig) Complete([]wire.Result)                            {}
func (r *rig) Published(index uint64)                            { r.applied.Store(index) }
func (r *rig) Acknowledge(apply.Ack)                             {}
func (r *rig) RaiseNoSpace()                                     {}

func (r *rig) Snapshot(ctx context.Context) (*backend.SnapshotStream, error) {
	stream, err := r.apply.Snapshot(ctx)
	r.pinned.Store(stream)
	return stream, err
}

type memoryReader struct {
	*rig
	open bool
}

func (m *memoryReader) Read(first, last uint64, _ []wire.TermRun, _ int64) ([]*raftpb.Entry, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if first <= m.purged {
		return nil, errors.New("purged")
	}
	if m.isUnsynced(last) {
		return nil, errors.New("entry is not in the log")
	}
	if !m.open {
		m.open = true
		m.openReaders.Add(1)
	}
	return m.entries[first-1 : min(last, first+2)], nil
}

func (m *memoryReader) Close() {
	if m.open {
		m.open = false
		m.openReaders.Add(-1)
	}
}

// purge makes all entries but the last unreadable.
func (r *rig) purge() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.purged = uint64(len(r.entries)) - 1
}

// put applies a put of that many random bytes, and returns its revision.
func (r *rig) put(bytes int) int64 {
	value := make([]byte, bytes)
	_, _ = rand.NewChaCha8([32]byte{byte(r.applied.Load())}).Read(value)
	r.commit(raftpb.EntryNormal, &pb.InternalRaftRequest{
		Header: &pb.RequestHeader{ID: r.applied.Load() + 1}, Put: &pb.PutRequest{Key: []byte("secret-key"), Value: value},
	})
	return r.Revision()
}

// commit appends an entry to the log, and waits until it is applied.
func (r *rig) commit(kind raftpb.EntryType, content proto.Message) {
	data, err := proto.Marshal(content)
	must(r.t, err)
	r.mu.Lock()
	index := uint64(len(r.entries) + 1)
	e := wire.NewEntry(kind, 1, index, data)
	r.entries = append(r.entries, e)
	r.mu.Unlock()
	must(r.t, r.in.Sender(mailbox.Wait).Send(r.t.Context(), apply.Batch{Entries: []*raftpb.Entry{e}}))
	for r.applied.Load() < index {
		time.Sleep(time.Millisecond)
	}
}

// write applies n puts, each followed by a pause in which a working archive uploads it.
func (r *rig) write(n int) (revision int64) {
	for range n {
		revision = r.put(10)
		settle()
	}
	return revision
}

func (r *rig) status() announce.Archive { return *r.board.Local().Archive }

// objects returns the files in one directory of the history.
func (r *rig) objects(dir string) []string {
	files, err := filepath.Glob(filepath.Join(r.source.URL, "*", dir, "*"))
	must(r.t, err)
	return files
}

func (r *rig) rebuild(t replay.Target) (int64, error) {
	file := filepath.Join(r.t.TempDir(), "db")
	result, err := r.source.Rebuild(r.t.Context(), t, file)
	if _, stat := os.Stat(file); err != nil && !errors.Is(stat, fs.ErrNotExist) {
		r.t.Errorf("a failed rebuild has left its file: %v", stat)
	}
	return result.Revision, err
}

func (r *rig) restores(t replay.Target, want int64) {
	r.t.Helper()
	if got, err := r.rebuild(t); got != want || err != nil {
		r.t.Fatalf("%+v gives revision %d and %v, want %d", t, got, err, want)
	}
}

func (r *rig) refuses(t replay.Target, want ...string) {
	r.t.Helper()
	_, err := r.rebuild(t)
	contains(r.t, fmt.Sprint(err), want...)
}

func contains(t *testing.T, text string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(text, w) {
			t.Fatalf("%q lacks %q", text, w)
		}
	}
}

// problems returns what a verification finds.
func (r *rig) problems() (text string) {
	r.t.Helper()
	must(r.t, r.source.Verify(r.t.Context(), func(v replay.Verdict) {
		if v.Err != nil {
			text += v.Err.Error() + "\n"
		}
	}))
	return text
}

// sound checks that the archive is caught up, verifies, and has that many ranges, which it returns.
func (r *rig) sound(ranges int) []format.Range {
	r.t.Helper()
	histories, err := r.source.List(r.t.Context())
	must(r.t, err)
	if len(histories) != 1 || len(histories[0].Ranges) != ranges {
		r.t.Fatalf("want one history with %d ranges: %+v", ranges, histories)
	}
	if s, problems := r.status(), r.problems(); s.Lag != 0 || s.Error != "" || problems != "" {
		r.t.Fatalf("status %+v, problems: %s", s, problems)
	}
	r.restores(replay.Target{}, r.Revision())
	return histories[0].Ranges
}

func failAll(string, string) error { return errStore }

func TestOutageIsReportedAndCaughtUpWithoutAGap(t *testing.T) {
	for _, op := range []string{"put", "respond", "room", "list put"} {
		t.Run(op, func(t *testing.T) {
			withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
				r.store.set(func(called, _ string) error {
					if strings.Contains(op, called) {
						return errStore
					}
					return nil
				})
				r.write(20)
				// An object whose response was lost is found by the next listing.
				if s := r.status(); op != "respond" && (s.Lag < 30*time.Second || !s.Failing || r.openReaders.Load() > 0) {
					t.Errorf("status %+v, with %d WAL files open", s, r.openReaders.Load())
				}
				r.store.set(nil)
				time.Sleep(2 * retryDelayMax)
				if got := r.sound(1)[0]; got.Bases != 1 {
					t.Errorf("%d bases", got.Bases)
				}
			})
		})
	}
}

func TestRandomFailuresNeverBreakTheArchive(t *testing.T) {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(1, 2))
	withRig(t, Options{Keep: 40 * time.Second}, nil, func(t *testing.T, r *rig) {
		r.store.set(func(op, _ string) error {
			mu.Lock()
			defer mu.Unlock()
			if random.IntN(12) == 0 {
				return errStore
			}
			return nil
		})
		for range 6 {
			r.write(10)
			if problems := r.problems(); problems != "" {
				t.Fatal(problems)
			}
		}
		r.store.set(nil)
		time.Sleep(time.Minute)
		r.sound(1)
	})
}

func TestPurgedLogStartsANewChain(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		before := r.write(2)
		r.store.set(failAll)
		r.write(1)
		during := time.Now()
		r.write(2)
		r.purge()
		r.store.set(nil)
		r.write(10)
		r.sound(2)
		r.restores(replay.Target{Revision: before}, before)
		last := fmt.Sprintf("last restorable point before it is revision %d ", before)
		r.refuses(replay.Target{Revision: before + 1}, last)
		r.refuses(replay.Target{Time: during}, last)
	})
}

func TestLogFollowsABaseInFlight(t *testing.T) {
	slowParts := func(r *rig) {
		r.store.set(func(op, name string) error {
			if op == "put" && strings.HasSuffix(name, "-000001") {
				time.Sleep(20 * time.Second)
			}
			return nil
		})
	}
	withRig(t, Options{}, slowParts, func(t *testing.T, r *rig) {
		for range 5 {
			r.write(1)
			r.purge()
		}
		if s := r.status(); s.Lag < 10*time.Second {
			t.Errorf("without a base, the status is %+v", s)
		}
		r.write(10)
		if got := r.sound(1)[0]; got.Bases != 1 || got.First.Revision != 2 {
			t.Errorf("range %+v", got)
		}
	})
}

func TestAbandonedBaseIsNoDamage(t *testing.T) {
	failLate := func(r *rig) {
		r.store.set(func(op, name string) error {
			if op == "put" && strings.Contains(name, format.BaseDir) {
				time.Sleep(8 * time.Second)
				return errStore
			}
			return nil
		})
	}
	withRig(t, Options{Keep: 100 * time.Hour}, failLate, func(t *testing.T, r *rig) {
		r.write(12)
		r.store.set(nil)
		r.write(20)
		r.sound(1)
		if n := len(r.objects(format.PartDir)); n != 6 || len(r.objects(format.LogDir)) == 0 {
			t.Errorf("%d parts: those that may be in flight must stay", n)
		}
	})
}

func TestHungStoreReleasesTheDatabaseAndDoesNotHoldUpAStop(t *testing.T) {
	var resume chan struct{}
	hang := func(r *rig) {
		resume = make(chan struct{}) // in the bubble
		r.put(2 * objectBytes)
		r.store.set(func(op, name string) error {
			if op == "put" && !strings.HasSuffix(name, "-000000") {
				<-resume // like a dead network file system, it ignores the context
			}
			return nil
		})
	}
	withRig(t, Options{}, hang, func(t *testing.T, r *rig) {
		defer close(resume)
		for range 3 * marksQueued {
			r.put(1)
		}
		time.Sleep(partTimeout)
		if _, err := r.pinned.Load().WriteTo(new(strings.Builder)); err == nil {
			t.Error("the database is still pinned")
		}
		r.stage.Close()
		select {
		case <-r.ended:
		case <-time.After(2 * stopTimeout):
			t.Error("the stage does not end")
		}
	})
}

func TestStoreThatRejectsObjectsNeverPinsTheDatabase(t *testing.T) {
	readOnly := func(r *rig) {
		r.store.set(func(op, _ string) error { return map[string]error{"put": errStore}[op] })
	}
	withRig(t, Options{}, readOnly, func(t *testing.T, r *rig) {
		r.write(30)
		if r.pinned.Load() != nil || !r.status().Failing {
			t.Errorf("a snapshot was taken, or the status is wrong: %+v", r.status())
		}
	})
}

func TestUploaderMendsWhatIsLostFromTheStore(t *testing.T) {
	for name, harm := range map[string]func(*rig) error{
		"everything": func(r *rig) error {
			return errors.Join(os.RemoveAll(r.source.URL), os.Mkdir(r.source.URL, 0o700))
		},
		"one segment": func(r *rig) error { return os.Remove(r.objects(format.LogDir)[1]) },
		"the end of an upload": func(r *rig) error {
			r.store.set(func(op, name string) error {
				if op != "respond" {
					return nil
				}
				r.store.set(nil)
				return errors.Join(errStore, os.Truncate(filepath.Join(r.source.URL, name), 20))
			})
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
				r.write(4)
				must(t, harm(r))
				r.write(65) // two surveys
				r.sound(1)
			})
		})
	}
}

func flipByte(file string) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	data[len(data)/2] ^= 1
	return os.WriteFile(file, data, 0o600)
}

func TestBrokenObjectNamesTheLastRestorablePoint(t *testing.T) {
	for name, c := range map[string]struct {
		harm func(files []string) error
		want string
	}{
		"missing":   {func(f []string) error { return os.Remove(f[2]) }, "is missing"},
		"flipped":   {func(f []string) error { return flipByte(f[2]) }, "is damaged"},
		"empty":     {func(f []string) error { return os.Truncate(f[2], 0) }, "is damaged"},
		"misplaced": {func(f []string) error { return os.Rename(f[4], f[2]) }, "is damaged"},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
				r.write(5) // revisions 3 to 7, one per segment
				must(t, c.harm(r.objects(format.LogDir)))
				const last = "last restorable point before it is revision 4 "
				r.refuses(replay.Target{}, c.want, last)
				r.refuses(replay.Target{Revision: 5}, c.want, last)
				contains(t, r.problems(), c.want, last)
				r.restores(replay.Target{Revision: 4}, 4)
			})
		})
	}
}

func TestBrokenBaseIsReplacedByAnOlderOne(t *testing.T) {
	withRig(t, Options{Keep: 20 * time.Second}, nil, func(t *testing.T, r *rig) {
		revision := r.write(8)
		parts := r.objects(format.PartDir)
		if len(parts) != 6 {
			t.Fatalf("want two bases: %q", parts)
		}
		must(t, os.Remove(parts[4]))
		r.restores(replay.Target{}, revision)
		contains(t, r.problems(), filepath.Base(parts[4])+" is missing")
		must(t, flipByte(parts[1]))
		r.refuses(replay.Target{}, filepath.Base(parts[4]), "no restorable point")
	})
}

func TestHistoryWithoutABaseIsNotOverlooked(t *testing.T) {
	for _, dir := range []string{format.LogDir, format.PartDir} {
		withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
			revision := r.write(1)
			other, left := format.HistoryName(7, time.Now(), 0), filepath.Base(r.objects(dir)[0])
			must(t, r.store.Put(t.Context(), other+"/"+dir+"/"+left, nil))
			r.refuses(replay.Target{}, "--history", other)
			contains(t, r.problems(), "base snapshot is missing")
			r.source.History = r.status().History
			r.restores(replay.Target{}, revision)
		})
	}
}

func TestOtherApplyVersionIsNotReplayed(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		file := r.objects(format.BaseDir)[0]
		base, _ := format.ParseBase(filepath.Base(file))
		base.ApplyVersion++
		must(t, os.Rename(file, filepath.Join(filepath.Dir(file), base.Name())))
		r.refuses(replay.Target{}, "apply version")
	})
}

func TestEncryptedArchiveNeedsItsKeyOnlyToRead(t *testing.T) {
	keys := t.TempDir()
	var recipients []string
	for _, name := range []string{"first", "second", "other"} {
		identity, err := age.GenerateX25519Identity()
		must(t, err)
		must(t, os.WriteFile(filepath.Join(keys, name), []byte(identity.String()), 0o600))
		recipients = append(recipients, identity.Recipient().String())
		err = Options{Location: store.Location{URL: keys}, Recipients: identity.String()}.Check()
		if err == nil || strings.Contains(err.Error(), identity.String()) {
			t.Fatalf("a private key as the recipient: %v", err)
		}
	}
	withRig(t, Options{Recipients: strings.Join(recipients[:2], ", ")}, nil, func(t *testing.T, r *rig) {
		r.write(35) // includes a survey
		for _, file := range slices.Concat(r.objects(format.LogDir), r.objects(format.PartDir)) {
			if data, err := os.ReadFile(file); err != nil || strings.Contains(string(data), "secret-key") {
				t.Fatalf("%s is not encrypted: %v", file, err)
			}
		}
		r.refuses(replay.Target{}, "--identity")
		r.source.IdentityFile = filepath.Join(keys, "other")
		r.refuses(replay.Target{}, "--identity")
		r.source.IdentityFile = filepath.Join(keys, "second")
		if got := r.sound(1)[0]; got.Bases != 1 {
			t.Errorf("%d bases", got.Bases)
		}
	})
}
