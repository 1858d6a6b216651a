// Command memory measures the peak memory of one member, beside etcd or under a limit. It needs Linux.
//
//	go run ./tests/memory                 # every shape, Sluice beside etcd
//	go run ./tests/memory -shapes hot-key -rounds 3
//	go run ./tests/memory -limit 300MiB   # 1.4 GB of values are written, restarted and read
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"

	"sluice/bench/internal/scenario"
	"sluice/bench/process"
	"sluice/runtime/settings"
)

func main() {
	names := flag.String("shapes", "", "comma-separated shapes to run (default: all, or large-store with -limit)")
	limit := flag.String("limit", "", "run only Sluice, with this --memory-limit, and fail if it is exceeded")
	rounds := flag.Int("rounds", 1, "number of runs of each shape")
	flags := flag.String("sluice-flags", "", "extra flags for Sluice")
	flag.Parse()
	scenario.Main("memory", func(ctx context.Context) error {
		return run(ctx, *names, *limit, *rounds, strings.Fields(*flags))
	})
}

func run(ctx context.Context, names, limit string, rounds int, flags []string) error {
	if names == "" && limit != "" {
		names = "large-store"
	}
	chosen, err := scenario.Select(shapes, names, "shape")
	if err != nil {
		return err
	}
	if rounds < 1 {
		return errors.New("-rounds must be at least 1")
	}
	sluice, err := process.Sluice()
	if err != nil {
		return err
	}
	chosen = slices.Repeat(chosen, rounds)
	if limit != "" {
		return runLimited(ctx, chosen, sluice, limit, flags)
	}
	return runBesideEtcd(ctx, chosen, sluice, append([]string{"--memory-limit=-1"}, flags...))
}

func runBesideEtcd(ctx context.Context, chosen []scenario.Scenario[shape], sluice string, flags []string) error {
	tools, err := process.Oracle()
	if err != nil {
		return err
	}
	out := scenario.Report{Out: os.Stdout, Widths: []int{-14, -8, 7, 6, 6, 11, 6, 8, 6}}
	out.Linef("%45s %18s %15s", "peak resident, MiB", "anonymous, MiB", "CPU, s")
	out.Row("shape", "phase", "Sluice", "etcd", "ratio", "Sluice", "etcd", "Sluice", "etcd")
	for _, s := range chosen {
		ours, err := measure(ctx, s.Load, sluice, flags)
		if err != nil {
			return fmt.Errorf("%s on Sluice: %w", s.Name, err)
		}
		theirs, err := measure(ctx, s.Load, tools.Etcd, nil)
		if err != nil {
			return fmt.Errorf("%s on etcd: %w", s.Name, err)
		}
		for i, a := range ours {
			b := theirs[i]
			out.Row(s.Name, a.phase, mib(a.resident), mib(b.resident), decimal(float64(a.resident)/float64(b.resident)),
				mib(a.anonymous), mib(b.anonymous), decimal(a.cpu.Seconds()), decimal(b.cpu.Seconds()))
		}
	}
	return out.Err
}

func mib(bytes int64) string { return fmt.Sprint(bytes >> 20) }

func decimal(x float64) string { return fmt.Sprintf("%.2f", x) }

func runLimited(ctx context.Context, chosen []scenario.Scenario[shape], sluice, limit string, flags []string) error {
	bytesMax, err := settings.Bytes.Parse(limit)
	if err != nil {
		return fmt.Errorf("-limit: %w", err)
	}
	out := scenario.Report{Out: os.Stdout, Widths: []int{-14, -8, 20, 8}}
	out.Row("shape", "phase", "peak anonymous, MiB", "CPU, s")
	var exceeded error
	for _, s := range chosen {
		peaks, err := measure(ctx, s.Load, sluice, append([]string{"--memory-limit=" + limit}, flags...))
		if err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
		for _, p := range peaks {
			out.Row(s.Name, p.phase, mib(p.anonymous), decimal(p.cpu.Seconds()))
			if p.anonymous > bytesMax {
				exceeded = errors.Join(exceeded, fmt.Errorf("%s exceeded %s in phase %s", s.Name, limit, p.phase))
			}
		}
	}
	return exceeded
}
