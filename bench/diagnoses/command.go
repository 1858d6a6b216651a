// Command advice checks Sluice's diagnoses against clusters on loopback.
//
// With -trials, it scores the advice, the status, the verdicts and the critical path on generated faults. That needs
// Linux, and takes about ten seconds a trial.
// Package sluice/bench/diagnoses has the method. SLUICE_PROGRAM selects a build.
//
//	go run ./bench/advice -trials 100
//
// Otherwise, each case sets one setting badly. It passes if that costs at least 20% of the throughput,
// the advice names the setting in every round, and the printed command restores 90% of the throughput with defaults.
// Harmless values pass if the advice names no setting. On a slow disk, with defaults and with the harmless values,
// it must name the disk.
//
// What a setting costs depends on the disk. To make results comparable between machines, strace delays every sync by
// as much as a network disk takes; -sync-delay 0 turns that off.
//
// After a change to verdicts or advice, run both forms, the trials with new seeds. Package
// sluice/tests/testkit/trials explains -record.
//
//	go run ./bench/advice
//	go run ./bench/advice -set batch-propose=1 -harmless mailbox-apply=1 -v
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"sluice/bench/internal/paired"
	"sluice/bench/diagnoses"
	"sluice/bench/process"
	"sluice/bench/stats"
	"sluice/server/cli/tune"
)

const (
	badShareMax      = 0.8
	restoredShareMin = 0.9
	slowSync         = 20 * time.Millisecond
	defaultCases     = "flight-bytes=1KiB,batch-persist=1,batch-persist-bytes=1,waiting-max=4,waiting-bytes-max=1KiB"
	defaultHarmless  = "mailbox-persist=1,mailbox-apply=1,mailbox-replicate=1,mailbox-watch=1,mailbox-backend=1"
)

// check is one invocation.
type check struct {
	program  string
	rounds   int
	duration time.Duration
	delay    time.Duration
	harmless []string
	verbose  bool
	out      io.Writer
}

func main() {
	c := check{out: os.Stdout}
	cases := flag.String("set", defaultCases, "bad settings to try, one at a time: name=value,...")
	harmless := flag.String("harmless", defaultHarmless, "settings that the advice must not name: name=value,...")
	slow := flag.Bool("slow-disk", true, "also check the advice on a slow disk")
	flag.IntVar(&c.rounds, "rounds", 21, "rounds per setting; each has a default, a bad and an advised run")
	flag.DurationVar(&c.duration, "duration", 800*time.Millisecond, "length of a run")
	flag.DurationVar(&c.delay, "sync-delay", 2*time.Millisecond, "added to every sync while settings are tried")
	flag.BoolVar(&c.verbose, "v", false, "print every advice")
	blind := trial.Config{Out: os.Stdout}
	flag.IntVar(&blind.Trials, "trials", 0, "run this many blind trials instead")
	flag.Uint64Var(&blind.Seed, "seed", 1, "seed of the first blind trial")
	flag.Uint64Var(&blind.Step, "step", 1, fmt.Sprintf("distance between the seeds; %d repeats one situation", trial.Cycle))
	flag.StringVar(&blind.Record, "record", "", "add the blind trials to this file, for the tests to replay")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	comma := func(r rune) bool { return r == ',' }
	c.harmless = strings.FieldsFunc(*harmless, comma)
	var err error
	blind.Verbose = c.verbose
	if blind.Trials > 0 {
		err = runBlind(ctx, blind)
	} else {
		err = c.run(ctx, strings.FieldsFunc(*cases, comma), *slow)
	}
	stop()
	process.CleanUp()
	if err != nil {
		fmt.Fprintln(os.Stderr, "advice:", err)
		os.Exit(1)
	}
}

func runBlind(ctx context.Context, cfg trial.Config) error {
	program, errSluice := process.Sluice()
	tools, errTools := process.Oracle()
	program, errPath := filepath.Abs(program)
	if err := errors.Join(errSluice, errTools, errPath); err != nil {
		return err
	}
	cfg.Program, cfg.Etcd, cfg.Etcdctl = program, tools.Etcd, tools.Etcdctl
	return trial.Run(ctx, cfg)
}

func (c *check) printf(format string, args ...any) {
	_, _ = fmt.Fprintf(c.out, format, args...) // the exit code carries the result
}

func (c *check) run(ctx context.Context, cases []string, slowDisk bool) (err error) {
	if c.rounds < 1 || c.duration <= 0 {
		return errors.New("-rounds and -duration must be positive")
	}
	if c.program, err = process.Sluice(); err != nil {
		return err
	}
	c.printf("%d-byte puts, %d clients, 3 members, syncs delayed by %v. Medians of %d paired runs of %v.\n\n",
		valueBytes, connections*inFlight, c.delay, c.rounds, c.duration)
	const columns = "%-28s %14s %18s %6s %18s  %s\n"
	c.printf(columns, "setting", "default puts/s", "bad (95% CI)", "named", "advised (95% CI)", "result")
	failed := 0
	for _, bad := range cases {
		r, err := c.trySetting(ctx, bad)
		if err != nil {
			return fmt.Errorf("%s: %w", bad, err)
		}
		cost, restored := stats.PairedRatio(r.bad, r.usual), stats.PairedRatio(r.advised, r.usual)
		result := "ok"
		if cost.Median > badShareMax || r.named < c.rounds || restored.Median < restoredShareMin {
			result = "FAILED"
			failed++
		}
		c.printf(columns, bad, fmt.Sprintf("%.0f", stats.Median(r.usual)), percent(cost),
			fmt.Sprintf("%d/%d", r.named, c.rounds), percent(restored), result)
		if r.falseAlarms > 0 {
			c.printf("  FAILED: with defaults, %d of %d runs got the advice to change a setting\n", r.falseAlarms, c.rounds)
			failed++
		}
	}
	delays := []time.Duration{c.delay}
	if slowDisk {
		delays = append(delays, slowSync)
	}
	for _, delay := range delays {
		n, err := c.tryHarmless(ctx, delay)
		if err != nil {
			return fmt.Errorf("harmless values, syncs delayed by %v: %w", delay, err)
		}
		failed += n
	}
	if failed > 0 {
		return fmt.Errorf("%d checks failed", failed)
	}
	return nil
}

func percent(r stats.Ratio) string {
	return fmt.Sprintf("%.0f%% (%.0f-%.0f)", 100*r.Median, 100*r.Low, 100*r.High)
}

// outcome holds the throughput of each round's three runs.
type outcome struct {
	usual, bad, advised []float64
	named               int // bad runs for which the advice named the setting
	falseAlarms         int // default runs for which it named any
}

func (c *check) trySetting(ctx context.Context, bad string) (o outcome, err error) {
	cl, err := startCluster(ctx, c.program, c.delay)
	if err != nil {
		return o, err
	}
	defer func() { err = errors.Join(err, cl.stop()) }()
	name, _, _ := strings.Cut(bad, "=")
	reset, err := cl.current(ctx, name)
	if err != nil {
		return o, err
	}
	usual := func() error {
		rate, advice, err := c.measure(ctx, cl, cl.tuneCommand(reset))
		if advice.Setting != "" {
			o.falseAlarms++
		}
		o.usual = append(o.usual, rate)
		return err
	}
	badThenAdvised := func() error {
		rate, advice, err := c.measure(ctx, cl, cl.tuneCommand(bad))
		if err != nil {
			return err
		}
		if advice.Setting == name {
			o.named++
		}
		o.bad = append(o.bad, rate)
		rate, _, err = c.measure(ctx, cl, advice.Command)
		o.advised = append(o.advised, rate)
		return err
	}
	if _, err := cl.load(ctx, c.duration); err != nil { // warm-up
		return o, err
	}
	for _, order := range paired.Rounds(c.rounds, usual, badThenAdvised) {
		for _, run := range order {
			if err := run(); err != nil {
				return o, err
			}
		}
	}
	return o, nil
}

// measure runs a shell command, which may be empty, then the load, and then sluice tune --advise.
func (c *check) measure(ctx context.Context, cl *cluster, command string) (rate float64, a tune.Advice, err error) {
	if _, err := cl.shell(ctx, command); err != nil {
		return 0, a, err
	}
	if rate, err = cl.load(ctx, c.duration); err != nil {
		return 0, a, err
	}
	a, err = cl.advise(ctx)
	if c.verbose && err == nil {
		c.printf("\n$ %s\n%.0f puts/s\n%s", command, rate, a.Text())
	}
	return rate, a, err
}
