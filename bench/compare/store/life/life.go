// Package life takes a large store through restarts, upkeep, a learner's join, backups and a restore, under load and
// under a memory limit.
//
//	go run ./bench compare store --life --keys 3000000 --memory-mib 4096 --logs DIR
//
// This takes one member with 20 GB through a crash, an orderly restart, a compaction, a defragmentation, a learner's
// join, a backup and a restore. Sluice's restored member then runs a scrub and uploads an archive's base, and etcd
// opens its data directory. The run needs disk space for two copies, and deletes them.
//
// The keys are written directly into the database with bbolt, because the API is too slow. They have Kubernetes' mix of
// sizes, random bytes and no leases. The file looks aged: the orders of keys, revisions and pages all differ, pages are
// partly filled, a tenth is free, and one key in 20 has an old revision.
//
// During each step, 500 writes and 500 linearizable reads are due every second. Latency counts from the due time, and
// a call fails after 5 s. Writes leave out secrets and config maps. The member, the learner and the restore each have a
// cgroup. Only the process that is killed for the crash and etcd's final check have no limit. Measured starts are cold,
// and last until the first linearizable read. A scrub is paced, so only its first --scrub-time is observed.
//
// After each step, without load, HashKV at the revision of the fill must equal a hash computed from the generated
// records. That reads the whole file, so the next step starts with a full page cache. --skip hashes checks only the
// last one. After a step that fails or exceeds --step-timeout, the run continues if the member can serve again.
package life

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"sluice/bench/launch"
	"sluice/bench/launch/machine"
	"sluice/bench/process"
	"sluice/bench/programs"
	"sluice/bench/report/term"
)

const (
	keysMin = 100
	keysMax = 1_000_000_000
	// skipHashes, in Config.Skipped, leaves out every hash but the last.
	skipHashes = "hashes"
)

// Config describes a run.
type Config struct {
	Keys                   int
	MemoryBytes            int64  // of each member; 0 sets no limit
	Cgroup                 string // the parent of the members' cgroups; by default that of this process
	Dir                    string // the parent of the temporary directory
	Logs                   string // keeps the members' logs, if set
	Skipped                []string
	StepTimeout, ScrubTime time.Duration
	Etcd                   programs.Tools
}

// Skippable returns the names that Config.Skipped accepts.
func Skippable() (names []string) {
	for _, s := range steps {
		names = append(names, s.name)
	}
	return append(names, skipHashes)
}

// Check validates the fields that come from flags.
func (c Config) Check() error {
	for _, name := range c.Skipped {
		if !slices.Contains(Skippable(), name) {
			return fmt.Errorf("--skip: unknown step %q: choose from %s", name, strings.Join(Skippable(), ", "))
		}
	}
	switch {
	case c.Keys < keysMin || c.Keys > keysMax:
		return fmt.Errorf("--keys must be between %d and %d", keysMin, keysMax)
	case c.MemoryBytes < 0:
		return errors.New("--memory-mib must not be negative")
	case c.Cgroup != "" && c.MemoryBytes == 0:
		return errors.New("--cgroup with --life requires --memory-mib")
	case c.StepTimeout <= 0 || c.ScrubTime <= 0:
		return errors.New("--step-timeout and --scrub-time must be positive")
	}
	return nil
}

// trial takes one server through the steps.
type trial struct {
	Config
	server   launch.Server
	out      *term.Writer
	printRow func(cells ...string)
	report   func(Row)
	data     dataset
	hash     uint32 // what every member must report

	cluster *launch.Cluster
	member  *process.Daemon
	learner *process.Daemon // nil outside the join
	flags   []string        // the member's, without those of a single step
	log     *os.File        // the member's
	// The cgroups of the first member, the learner and the restored member, and the one that the member uses now.
	first, joined, restored, current machine.Cgroup
}

// Run measures one server. It prints each row to out and passes it to report. After a step that failed, it continues
// if the member can serve again.
func (c Config) Run(ctx context.Context, server launch.Server, out *term.Writer, report func(Row)) (err error) {
	t := &trial{Config: c, server: server, out: out, report: report}
	if t.data, err = newDataset(c.Keys); err != nil {
		return err
	}
	// Two copies, what the load adds to each, and the logs.
	if err := CheckDisk(cmp.Or(c.Dir, os.TempDir()), t.data.fileBytes()*9/4+1<<30); err != nil {
		return err
	}
	for _, g := range []*machine.Cgroup{&t.first, &t.joined, &t.restored} {
		if *g, err = machine.NewMemoryCgroup(c.Cgroup, c.MemoryBytes); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, g.Remove()) }()
	}
	t.flags = append([]string{fmt.Sprint("--quota-backend-bytes=", 2*t.data.fileBytes()+2<<30)}, server.Flags...)
	t.cluster, err = launch.New(launch.Config{
		Program: server.Program, Count: 1, Flags: t.flags, Parent: c.Dir, Prefix: "sluice-life-",
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.cluster.Stop()) }()
	t.member, t.current = t.cluster.Members[0], t.first
	if t.log, err = t.openLog("member"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.log.Close()) }()
	t.member.Output = t.log
	out.Linef("\n%s serves at %s; log: %s", server.Name, t.member.Client, t.log.Name())
	if err := t.fill(ctx); err != nil {
		return fmt.Errorf("fill: %w", err)
	}
	t.printRow = startTable(out)
	return t.runSteps(ctx)
}

func (t *trial) isSluice() bool { return t.server.Name != "etcd" }

func (t *trial) skips(name string) bool { return slices.Contains(t.Skipped, name) }

func (t *trial) notef(format string, args ...any) { t.out.Linef("        "+format, args...) }

func (t *trial) openLog(role string) (*os.File, error) {
	dir := cmp.Or(t.Logs, t.cluster.Dir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	name := strings.ToLower(t.server.Name) + "-" + role + ".log"
	return os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
}

// fill lets the member create its data directory, and writes the records into the database.
func (t *trial) fill(ctx context.Context) error {
	began, hash := time.Now(), make(chan uint32, 1)
	go func() { hash <- t.data.hash() }()
	err := t.limited(ctx, func(ctx context.Context) error {
		if err := t.start(ctx, "", nil); err != nil {
			return err
		}
		if err := PadLog(ctx, t.member); err != nil {
			return err
		}
		return t.stop(ctx)
	})
	if err != nil {
		return err
	}
	if err := t.data.write(ctx, t.member.Database()); err != nil {
		return err
	}
	t.hash = <-hash
	t.out.Linef("Wrote %.0f MB directly in %.0f s. The hash at revision %d must be %d.",
		float64(t.member.DatabaseBytes())/1e6, time.Since(began).Seconds(), t.data.last(), t.hash)
	return nil
}

func (t *trial) runSteps(ctx context.Context) (failures error) {
	chosen := slices.DeleteFunc(slices.Clone(steps), func(s step) bool {
		return t.skips(s.name) || s.sluiceOnly && !t.isSluice() || s.name == "restore" && t.skips("backup")
	})
	for i, s := range chosen {
		_, _ = fmt.Fprintf(t.log, "# %s %s\n", time.Now().UTC().Format(time.RFC3339), s.name) // only a reading aid
		if err := t.limited(ctx, func(ctx context.Context) error { return t.prepare(ctx, s) }); err != nil {
			t.notef("%s and the later steps were not run, because the member does not serve: %v", s.name, err)
			return errors.Join(failures, fmt.Errorf("before %s: %w", s.name, err))
		}
		err := s.run(t, ctx)
		if err == nil && (!t.skips(skipHashes) || i == len(chosen)-1) {
			err = t.limited(ctx, t.verify)
		}
		err = errors.Join(err, t.removeLearner(ctx))
		if ctx.Err() != nil {
			return errors.Join(failures, ctx.Err())
		}
		if err != nil {
			t.notef("%s FAILED: %v", s.name, err)
			failures = errors.Join(failures, fmt.Errorf("%s: %w", s.name, err))
		}
	}
	return failures
}

// limited runs work with the step timeout.
func (t *trial) limited(ctx context.Context, work func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, t.StepTimeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	err := work(ctx)
	if err != nil && time.Until(deadline) < time.Second/10 { // the server can notice the deadline first
		return fmt.Errorf("exceeded --step-timeout of %v", t.StepTimeout)
	}
	return err
}
