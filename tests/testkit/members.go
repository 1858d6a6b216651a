package testkit

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit/wait"
)

// Spec describes the members of a new cluster.
type Spec struct {
	Programs []string // one for each member; by default, Size times Sluice
	Size     int      // ignored if Programs is set; one by default
	Flags    []string // for every member, including those that join later
	Links    bool     // send peer traffic through proxies that can cut it
	Dir      string   // holds the data directories; a new temporary directory by default
}

// cheapPasswords keeps a login on busy cores within a client's dial timeout. A test's own flag takes precedence.
const cheapPasswords = "--bcrypt-cost=4"

// Describe returns a cluster on free loopback ports without starting it, so that the test can still change its
// members. They are killed when the test ends. Its starts and membership changes return once all members that can
// have applied them.
func Describe(t testing.TB, spec Spec) *process.Cluster {
	t.Helper()
	if spec.Programs == nil {
		spec.Programs = slices.Repeat([]string{Sluice(t)}, max(spec.Size, 1))
	}
	if spec.Dir == "" {
		spec.Dir = t.TempDir()
	}
	// Clipping keeps a flag that is appended for one member from reaching the others.
	flags := slices.Clip(append([]string{cheapPasswords}, spec.Flags...))
	c, err := process.NewCluster(spec.Programs, spec.Dir, spec.Links, flags...)
	Check(t, err)
	c.AfterChange = func(ctx context.Context) { catchUp(ctx, c.Members) }
	t.Cleanup(c.Kill)
	return c
}

// catchUpMax is above the default request timeout, so only a member that is paused or not ready reaches it.
const catchUpMax = 10 * time.Second

// catchUp makes a linearizable read on each member, through /health, which needs no login. It ignores failures, because
// a test may have stopped or cut off any member. Daemon.Start makes the same read on a restarted one.
func catchUp(ctx context.Context, members []*process.Daemon) {
	ctx, cancel := context.WithTimeout(ctx, catchUpMax)
	defer cancel()
	var reads sync.WaitGroup
	for _, d := range members {
		reads.Go(func() {
			if page, err := d.Page(ctx, "/health?exclude=NOSPACE&exclude=CORRUPT"); err == nil {
				_ = page.Close()
			}
		})
	}
	reads.Wait()
}

// StartCluster describes a cluster, starts it and waits until every member is healthy.
func StartCluster(t testing.TB, spec Spec) *process.Cluster {
	t.Helper()
	c := Describe(t, spec)
	Check(t, c.Start(t.Context()))
	return c
}

// Member describes a cluster of one member and returns that member.
func Member(t testing.TB, program string, flags ...string) *process.Daemon {
	t.Helper()
	return MemberIn(t, t.TempDir(), program, flags...)
}

// MemberIn is like [Member], with the data directory at dir/data.
func MemberIn(t testing.TB, dir, program string, flags ...string) *process.Daemon {
	t.Helper()
	d := Describe(t, Spec{Programs: []string{program}, Flags: flags, Dir: dir}).Members[0]
	d.Dir = filepath.Join(dir, "data")
	return d
}

// Start starts d and waits until it is healthy. It is killed when the test ends.
func Start(t testing.TB, d *process.Daemon) {
	t.Helper()
	t.Cleanup(d.Kill)
	Check(t, d.Start(t.Context()))
}

// StartMember starts a cluster of one Sluice member.
func StartMember(t testing.TB, flags ...string) *process.Daemon {
	t.Helper()
	d := Member(t, Sluice(t), flags...)
	Start(t, d)
	return d
}

// ShortDir returns a temporary directory whose path, unlike that of t.TempDir, leaves room in a socket address.
func ShortDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "sluice-")
	Check(t, err)
	t.Cleanup(func() { Check(t, os.RemoveAll(dir)) })
	return dir
}

// NameLinks tells the links of a running cluster each member's ID. Faults between two given members need that.
func NameLinks(t testing.TB, c *process.Cluster) {
	t.Helper()
	for _, d := range c.Members {
		wait.Until(t, func(ctx context.Context) error {
			status, err := d.Status(ctx)
			if err == nil {
				c.Links.Name(status.Header.MemberId, d.Name)
			}
			return err
		})
	}
}
