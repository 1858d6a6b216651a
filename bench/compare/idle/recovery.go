package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/launch"
	"sluice/bench/internal/scenario"
	"sluice/bench/process"
	"sluice/bench/stats"
)

const (
	archiveURL = "s3://" + process.S3Bucket + "/pace"
	revertKeys = 10_000
	txnOpsMax  = 128
)

// startArchive starts an S3 server, and makes the members archive to it.
func (b *bed) startArchive(ctx context.Context, c *members.Cluster) error {
	rclone, err := process.Rclone()
	if err != nil {
		return err
	}
	if b.s3, err = process.StartS3(ctx, rclone, c.Dir); err != nil {
		return err
	}
	for _, d := range c.Members {
		d.Extra = append([]string{"--archive-url=" + archiveURL, "--archive-endpoint=" + b.s3.Endpoint}, d.Extra...)
	}
	c.SetEnv(b.s3.Env())
	return nil
}

// awaitBase returns when the leader has archived the first base, so that a run measures the steady state.
func (b *bed) awaitBase(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for ; ; time.Sleep(100 * time.Millisecond) {
		samples, err := b.Leader.Scrape(ctx)
		if err != nil {
			return fmt.Errorf("wait for the archive's first base: %w", err)
		}
		if samples["sluice_archive_bases_total"] > 0 {
			return nil
		}
	}
}

// repeat times an event on a new cluster for each run, and prints the median and the worst time.
func (c comparison) repeat(ctx context.Context, l load, sluice string) error {
	var seconds []float64
	for range c.pairs {
		b, err := startBed(ctx, server{sluice, c.flags, c.archive || l.archive}, l.members)
		if err != nil {
			return err
		}
		took, err := l.event(ctx, b)
		if err = errors.Join(err, b.close()); err != nil {
			return err
		}
		seconds = append(seconds, took.Seconds())
	}
	fmt.Printf("median %.2f s, worst %.2f s of %d runs\n", stats.Median(seconds), slices.Max(seconds), c.pairs)
	return nil
}

// loss kills all members at a random moment and deletes their disks. It returns the age at that moment of the oldest
// acknowledged put that a restore lacks.
func loss(ctx context.Context, b *bed) (time.Duration, error) {
	acknowledged := map[int64]time.Time{}
	put := func(n int) error {
		revision, err := b.put(ctx, n)
		acknowledged[revision] = time.Now()
		return err
	}
	if err := (load{interval: 10 * time.Millisecond}).drive(ctx, put, settle+rand.N(time.Second)); err != nil {
		return 0, err
	}
	killed := time.Now()
	for _, d := range b.Members {
		d.Kill()
	}
	for _, d := range b.Members {
		if err := os.RemoveAll(d.Dir); err != nil {
			return 0, err
		}
	}
	restore := exec.CommandContext(ctx, b.Leader.Program,
		"restore", archiveURL, "--archive-endpoint="+b.s3.Endpoint, "--data-dir", filepath.Join(b.Dir, "restored"))
	restore.Env = append(os.Environ(), b.s3.Env()...)
	out, err := output(restore)
	if err != nil {
		return 0, err
	}
	var revision int64
	if _, err := fmt.Sscanf(out, "Restored revision %d", &revision); err != nil {
		return 0, fmt.Errorf("parse %q: %w", out, err)
	}
	if first, lost := acknowledged[revision+1]; lost {
		return killed.Sub(first), nil
	}
	return 0, nil
}

// revert deletes a prefix, and returns how long sluice revert takes to put it back.
func revert(ctx context.Context, b *bed) (time.Duration, error) {
	put := func(n int) clientv3.Op { return clientv3.OpPut(fmt.Sprint("revert/", n), randomValue()) }
	if err := scenario.Fill(ctx, b.Client, revertKeys, 1, txnOpsMax, put); err != nil {
		return 0, err
	}
	deleted, err := b.Client.Delete(ctx, "revert/", clientv3.WithPrefix())
	if err != nil {
		return 0, err
	}
	began := time.Now()
	if _, err := output(exec.CommandContext(ctx, b.Leader.Program, "revert", "--endpoint", b.Leader.Client,
		"--prefix=revert/", fmt.Sprint("--to-revision=", deleted.Header.Revision-1), "--apply")); err != nil {
		return 0, err
	}
	took := time.Since(began)
	back, err := b.Client.Get(ctx, "revert/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err == nil && back.Count != revertKeys {
		err = fmt.Errorf("%d of %d keys are back", back.Count, revertKeys)
	}
	return took, err
}

func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("sluice %s: %w: %s", cmd.Args[1], err, exit.Stderr)
	}
	return string(out), err
}
