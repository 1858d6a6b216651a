package lineage

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/runtime/address"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
)

// Call names the peer request of Announce.
const Call = "lineage"

// listenFor is how long a member that bootstraps a cluster alone waits before it serves. If an earlier cluster has
// outgrown the member's --initial-cluster, it dials the member ten times a second. Every start waits until the
// directory has served once, because a refused start has already held an election.
const listenFor = 500 * time.Millisecond

// Config connects a Keeper to its member. Its functions must not block, unless they say so.
type Config struct {
	Place
	DataDir string // for messages
	Created bool   // this start has created the log
	Unused  bool   // the log has never seen an election, as after a restore

	Members   func() *members.Table
	Revision  func() int64
	HasLeader func() bool // and is connected to it
	// Barrier returns once a quorum has confirmed a leader. It may block.
	Barrier func(ctx context.Context) error
	// Call sends Call to a peer, if it is connected. It may block.
	Call func(ctx context.Context, member uint64) error
}

// Keeper holds the records of a running member. It is safe for concurrent use, and only Run and Serve wait for the disk.
type Keeper struct {
	env     worker.Env
	cfg     Config
	changed worker.Signal
	// announced says that the member had served before this start.
	announced bool
	// identified says that the directory has an ID. No peer can refuse one that has none.
	identified bool

	superseded atomic.Bool // written under mu, read by every write

	storing sync.Mutex // guards stored, and is held while the file is written
	stored  file

	mu     sync.Mutex // guards the rest
	own    claim      // without Revision and HasQuorum
	rivals map[uint64]rival
	// confirmed is when the last successful barrier began. A learner or a paused member remembers a leader that is gone.
	confirmed time.Time
	// challenged says that a peer serves under an ID that this cluster has given to another directory.
	challenged bool
	verdict    error // why the member must stop
}

// Open reads the directory's records, or identifies a new directory.
func Open(env worker.Env, cfg Config) (*Keeper, error) {
	f, found, err := cfg.read()
	if err != nil {
		env.Log.Warn("cannot read the records of the members' data directories; learning them from the peers",
			zap.Error(err))
	}
	if cfg.Created || cfg.Unused && !found {
		if f, err = cfg.identify(); err != nil {
			return nil, fmt.Errorf("identify the data directory: %w", err)
		}
	}
	k := &Keeper{
		env: env, cfg: cfg, changed: worker.NewSignal(), stored: f, rivals: map[uint64]rival{},
		announced: f.hasServed(), identified: f.Directory != unidentified,
		own: claim{Member: f.Member, Directory: f.Directory, Served: map[uint64]directoryID{}},
	}
	maps.Copy(k.own.Served, f.Served)
	maps.Copy(k.rivals, f.Rivals)
	k.refresh()
	k.changed.Notify()
	return k, nil
}

// MembersChanged must be called after each change of the membership.
func (k *Keeper) MembersChanged() { k.changed.Notify() }

// refresh brings the records in line with the membership, and returns that. The caller holds mu.
func (k *Keeper) refresh() *members.Table {
	table := k.cfg.Members()
	k.own.learn(nil, table.Removed)
	maps.DeleteFunc(k.rivals, func(id uint64, r rival) bool { return r.over(id, table) })
	k.publish(table)
	return table
}

// Describe returns this member's records, for a peer's Admit.
func (k *Keeper) Describe() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.refresh()
	c := k.own
	c.Revision, c.HasQuorum = k.cfg.Revision(), k.hasQuorum()
	return c.encode()
}

// hasQuorum reports whether a quorum has just confirmed this member's cluster. The caller holds mu.
func (k *Keeper) hasQuorum() bool { return time.Since(k.confirmed) < 2*k.env.Election }

// confirm renews the evidence for hasQuorum, if a peer needs it to stop.
func (k *Keeper) confirm(ctx context.Context) {
	k.mu.Lock()
	needed := k.challenged
	k.challenged = false
	k.mu.Unlock()
	if !needed {
		return
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, k.env.Election)
	defer cancel()
	if k.cfg.Barrier(ctx) == nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.confirmed = began
	}
}

// Conflicts reports whether Admit would refuse a description. It records nothing.
func (k *Keeper) Conflicts(description string) bool {
	peer, ok := decodeClaim(description)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.refresh()
	return ok && k.own.conflicts(peer)
}

// Admit reports whether this member may exchange messages with the peer id, which has sent a description or none.
func (k *Keeper) Admit(id uint64, description string) bool {
	peer, described := decodeClaim(description)
	k.mu.Lock()
	defer k.mu.Unlock()
	table, records, rivals := k.refresh(), len(k.own.Served), len(k.rivals)
	defer k.publish(table)
	switch {
	case k.verdict != nil: // a survivor must not follow an etcd member of the second cluster while it stops
		return false
	case !described:
		delete(k.rivals, id)
	case table.Removed(peer.Member): // it must be told so
	case k.own.conflicts(peer):
		k.refuse(peer, table)
		return false
	default:
		delete(k.rivals, peer.Member) // the address of id may lead to another member
		k.own.learn(peer.Served, table.Removed)
	}
	if len(k.own.Served) != records || len(k.rivals) != rivals {
		k.changed.Notify()
	}
	return true
}

// refuse records a conflict with peer, and decides whether this member stops. The caller holds mu.
func (k *Keeper) refuse(peer claim, table *members.Table) {
	before, known := k.rivals[peer.Member]
	now := rival{Revision: peer.Revision, Served: peer.hasServed(), met: time.Now()}
	now.First = now.Served && peer.disowns(k.own) && !k.own.disowns(peer)
	if known || len(k.rivals) < recordsMax {
		k.rivals[peer.Member] = now
	}
	if before.met.IsZero() {
		k.env.Log.Warn("refusing a peer that has other data under the same cluster ID",
			zap.String("remote-peer-id", text.Hex(peer.Member)), zap.Int64("remote-peer-revision", peer.Revision),
			zap.Int64("revision", k.cfg.Revision()))
	}
	k.verdict = k.judge(peer, table)
	k.challenged = k.challenged || now.Served && k.own.disowns(peer) && k.cfg.HasLeader() && !k.hasQuorum()
	if k.verdict != nil || k.challenged || !known || before.Served != now.Served || before.First != now.First {
		k.changed.Notify()
	}
}

// Run stores the records whenever they change. It fails if the member must stop.
func (k *Keeper) Run(ctx context.Context) error {
	k.env.Conditions.Probe("lineage", k.findings)
	for {
		ended := worker.Await(ctx, k.env, k.changed)
		if _, verdict := k.current(); verdict != nil || ctx.Err() != nil {
			return cmp.Or(verdict, ctx.Err())
		}
		err := k.store()
		if ended != nil {
			return ended
		}
		if err != nil {
			k.env.Log.Warn("cannot store the records of the members' data directories", zap.Error(err))
			_ = worker.Sleep(ctx, k.env, k.env.RequestTimeout) // the next Await ends for the same reason
			k.changed.Notify()
		}
		k.confirm(ctx)
	}
}

// current returns what the file should contain, and why the member must stop.
func (k *Keeper) current() (file, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	table := k.refresh()
	f := k.cfg.file(k.own.Directory)
	f.Served, f.Rivals = maps.Clone(k.own.Served), map[uint64]rival{}
	for id, r := range k.rivals {
		if _, listed := table.Get(id); listed {
			f.Rivals[id] = rival{Revision: r.Revision, Served: r.Served, First: r.First}
		}
	}
	return f, k.verdict
}

func (k *Keeper) store() error {
	k.storing.Lock()
	defer k.storing.Unlock()
	f, _ := k.current()
	if maps.Equal(f.Served, k.stored.Served) && maps.Equal(f.Rivals, k.stored.Rivals) {
		return nil
	}
	if err := k.cfg.write(f); err != nil {
		return err
	}
	k.stored = f
	return nil
}

// Announce records this member as serving, and has the peers store that. Call it once the member is published, and before
// it serves a client. It waits for at most an election timeout; a peer that misses it learns the record with any later
// request. After an error, the member must not serve.
func (k *Keeper) Announce(ctx context.Context) error {
	if k.announced {
		return nil
	}
	table := k.cfg.Members()
	self, _ := table.Get(k.cfg.MemberID)
	if k.identified && len(table.List()) == 1 && !onLoopback(self.PeerURLs) {
		if err := worker.Sleep(ctx, k.env, listenFor); err != nil {
			return err
		}
	}
	k.mu.Lock()
	stopping := k.verdict != nil
	if !stopping {
		k.own.Served[k.own.Member] = k.own.Directory
	}
	k.mu.Unlock()
	k.changed.Notify()
	if stopping {
		return worker.Await(ctx, k.env, (chan struct{})(nil)) // Run fails with the verdict
	}
	peercall.FanOut(ctx, peercall.Others(table.List(), k.cfg.MemberID), k.env.Election,
		func(ctx context.Context, m members.Member) error { return k.cfg.Call(ctx, m.ID) })
	return nil
}

// onLoopback reports whether only this machine can dial the URLs.
func onLoopback(urls []string) bool {
	return !slices.ContainsFunc(urls, func(text string) bool {
		u, err := url.Parse(text)
		return err == nil && !address.IsLoopback(u.Hostname())
	})
}

// Serve responds to Call, whose records Admit has already taken.
func (k *Keeper) Serve([]byte) ([]byte, error) { return nil, k.store() }
