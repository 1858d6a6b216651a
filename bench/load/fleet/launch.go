package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"time"

	"golang.org/x/sys/unix"

	"sluice/bench/launch"
	"sluice/bench/load/builtin"
	"sluice/bench/process"
)

const (
	quotaMin = 2 << 30
	// logBytes is the disk space that a member needs besides its database.
	logBytes = 1 << 30
)

// Launch describes the members that a Runner starts. They use mutual TLS on both ports, as under Kubernetes.
type Launch struct {
	Program     string
	Count       int
	Flags       []string      // they may override the quota
	Parent      string        // of the temporary directory
	MemoryLimit int64         // bytes of anonymous memory that a member may use and still pass; 0 for any
	Timeout     time.Duration // of one request
	RTT         time.Duration // between the members
	Volumes     Volumes       // nil for the disk of Parent
	OwnBackups  bool          // the program has --backup-dir

	SlowDisk launch.SlowDisk
}

// Volumes are modelled volumes, one for each member.
type Volumes interface {
	Dir(member int) string
	// Limit turns the volumes' limits on or off, once pending writes are done.
	Limit(on bool) error
	// Served returns the operations and bytes of all volumes so far.
	Served() (operations, bytes float64)
}

// Start starts members with a quota that fits the options' nodes. For a search, it fits the most nodes for which the
// disk has room.
func Start(ctx context.Context, o Options, l Launch) (*Runner, error) {
	o.Compact = true
	parent := cmp.Or(l.Parent, os.TempDir())
	disks := 1
	if l.Volumes != nil {
		parent, disks = l.Volumes.Dir(0), l.Count
	}
	if o.runs(NameMemberReturn) && l.Count < 3 {
		return nil, errors.New("the phase member-return needs --members 3 or more")
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(parent, &fs); err != nil {
		return nil, fmt.Errorf("read the free space of %s: %w", parent, err)
	}
	free := float64(disks) * float64(fs.Bavail) * float64(fs.Bsize)
	needed := func(nodes int) float64 {
		return float64(l.Count) * (o.databaseBytes(nodes) + logBytes)
	}
	if needed(o.Nodes) > free {
		return nil, fmt.Errorf("this run needs %.1f GB of disk in %s, but %.1f GB are free\n"+
			"Lower --nodes, or choose another disk with TMPDIR", needed(o.Nodes)/1e9, parent, free/1e9)
	}
	r := newRunner(o)
	r.nodesMax = o.Nodes
	if o.Search {
		r.nodesMax = sort.Search(NodesMax, func(n int) bool { return needed(n+1) > free })
	}
	if o.runs(NameMemberReturn) { // with the default of 5,000, Sluice would send its log instead of a snapshot
		l.Flags = slices.Concat([]string{"--snapshot-catchup-entries=4999"}, l.Flags)
	}
	l.Flags = slices.Concat([]string{fmt.Sprint("--quota-backend-bytes=", o.quota(r.nodesMax))}, l.Flags)
	r.launch, r.memoryLimit = l, l.MemoryLimit
	if err := r.start(ctx); err != nil {
		return nil, err
	}
	return r, nil
}

// databaseBytes estimates the largest database of any trial.
func (o Options) databaseBytes(nodes int) float64 {
	if o.confirms() {
		o.Period = Period
	}
	o.Period = max(o.Period, o.History)
	return ForNodes(nodes).databaseBytes(o.phases())
}

// confirms reports whether the result of a search needs a trial with a full period.
func (o Options) confirms() bool { return o.Extended && o.Search && o.Period < Period }

// quota leaves room for phases that take much longer than estimated.
func (o Options) quota(nodes int) int64 {
	return max(quotaMin, int64(2*o.databaseBytes(nodes)))
}

// start starts the members with an empty store. After an error, none is left.
func (r *Runner) start(ctx context.Context) error {
	l := r.launch
	c, err := launch.New(launch.Config{
		Program: l.Program, Count: l.Count, Flags: l.Flags, Parent: l.Parent, RTT: l.RTT, SlowDisk: l.SlowDisk,
	})
	if err != nil {
		return err
	}
	err = errors.Join(r.place(c), process.RequireCertificates(c.Cluster, filepath.Join(c.Dir, "tls")))
	if err != nil {
		return errors.Join(err, c.Stop())
	}
	if err := c.StartWatched(ctx); err != nil {
		return err
	}
	session := &builtin.Session{Prefix: "/registry/", Timeout: l.Timeout}
	serving := l.Count
	if r.options.runs(NameMemberReturn) {
		serving-- // the last member will be away
	}
	for i := range Connections {
		conn, err := c.Members[i%serving].Connect()
		if err != nil {
			session.Close()
			return errors.Join(err, c.Stop())
		}
		session.Conns = append(session.Conns, conn)
	}
	session.Conns = slices.Clip(session.Conns) // Close appends to it, and an interrupt calls that concurrently
	r.started, r.store = c, newStore(session, true)
	return nil
}
