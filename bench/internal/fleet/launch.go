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

	"sluice/bench/internal/load"
	"sluice/bench/internal/members"
	"sluice/bench/workload"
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
}

// Start starts members with a quota that fits the options' nodes. For a search, it fits the most nodes for which the
// disk has room.
func Start(ctx context.Context, o Options, l Launch) (*Runner, error) {
	o.Compact = true
	parent := cmp.Or(l.Parent, os.TempDir())
	var fs unix.Statfs_t
	if err := unix.Statfs(parent, &fs); err != nil {
		return nil, fmt.Errorf("read the free space of %s: %w", parent, err)
	}
	free := float64(fs.Bavail) * float64(fs.Bsize)
	needed := func(nodes int) float64 {
		return float64(l.Count) * (ForNodes(nodes).databaseBytes(o.phases()) + logBytes)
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
	l.Flags = slices.Concat([]string{fmt.Sprint("--quota-backend-bytes=", o.quota(r.nodesMax))}, l.Flags)
	r.launch, r.memoryLimit = l, l.MemoryLimit
	if err := r.start(ctx); err != nil {
		return nil, err
	}
	return r, nil
}

// quota leaves room for phases that take much longer than estimated.
func (o Options) quota(nodes int) int64 {
	return max(quotaMin, int64(2*ForNodes(nodes).databaseBytes(o.phases())))
}

// start starts the members with an empty store. After an error, none is left.
func (r *Runner) start(ctx context.Context) error {
	l := r.launch
	c, err := members.New(members.Config{
		Program: l.Program, Count: l.Count, Flags: l.Flags, Parent: l.Parent, RTT: l.RTT,
	})
	if err != nil {
		return err
	}
	if err := workload.RequireCertificates(c.Cluster, filepath.Join(c.Dir, "tls")); err != nil {
		return errors.Join(err, c.Stop())
	}
	if err := c.StartWatched(ctx); err != nil {
		return err
	}
	session := &load.Session{Prefix: "/registry/", Timeout: l.Timeout}
	for i := range Connections {
		conn, err := c.Members[i%l.Count].Connect()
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
