// Command memory measures the peak memory of one member, beside etcd or under a limit. It needs Linux.
//
//	go run ./bench/memory                 # every shape, Sluice beside etcd
//	go run ./bench/memory -shapes hot-key -rounds 3
//	go run ./bench/memory -limit 300MiB   # 1.4 GB of values are written, restarted and read
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"

	"sluice/bench/process"
	"sluice/runtime/settings"
)

func main() {
	names := flag.String("shapes", "", "comma-separated shapes to run (default: all, or large-store with -limit)")
	limit := flag.String("limit", "", "run only Sluice, with this --memory-limit, and fail if it is exceeded")
	rounds := flag.Int("rounds", 1, "number of runs of each shape")
	flags := flag.String("sluice-flags", "", "extra flags for Sluice")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, *names, *limit, *rounds, strings.Fields(*flags))
	stop()
	process.CleanUp()
	if err != nil {
		_, _ = fmt.Fprintln(os.Stderr, "memory:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, names, limit string, rounds int, flags []string) error {
	if names == "" && limit != "" {
		names = "large-store"
	}
	chosen, err := selectShapes(names)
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

func runBesideEtcd(ctx context.Context, chosen []shape, sluice string, flags []string) error {
	tools, err := process.Oracle()
	if err != nil {
		return err
	}
	fmt.Printf("%-14s %-8s %21s %18s %15s\n", "", "", "peak resident, MiB", "anonymous, MiB", "CPU, s")
	fmt.Printf("%-14s %-8s %7s %6s %6s %11s %6s %8s %6s\n",
		"shape", "phase", "Sluice", "etcd", "ratio", "Sluice", "etcd", "Sluice", "etcd")
	for _, s := range chosen {
		ours, err := measure(ctx, s, sluice, flags)
		if err != nil {
			return fmt.Errorf("%s on Sluice: %w", s.name, err)
		}
		theirs, err := measure(ctx, s, tools.Etcd, nil)
		if err != nil {
			return fmt.Errorf("%s on etcd: %w", s.name, err)
		}
		for i, a := range ours {
			b := theirs[i]
			fmt.Printf("%-14s %-8s %7d %6d %6.2f %11d %6d %8.2f %6.2f\n", s.name, a.phase,
				a.resident>>20, b.resident>>20, float64(a.resident)/float64(b.resident),
				a.anonymous>>20, b.anonymous>>20, a.cpu.Seconds(), b.cpu.Seconds())
		}
	}
	return nil
}

func runLimited(ctx context.Context, chosen []shape, sluice, limit string, flags []string) error {
	bytesMax, err := settings.Bytes.Parse(limit)
	if err != nil {
		return fmt.Errorf("-limit: %w", err)
	}
	fmt.Printf("%-14s %-8s %20s %8s\n", "shape", "phase", "peak anonymous, MiB", "CPU, s")
	var exceeded error
	for _, s := range chosen {
		peaks, err := measure(ctx, s, sluice, append([]string{"--memory-limit=" + limit}, flags...))
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		for _, p := range peaks {
			fmt.Printf("%-14s %-8s %20d %8.2f\n", s.name, p.phase, p.anonymous>>20, p.cpu.Seconds())
			if p.anonymous > bytesMax {
				exceeded = errors.Join(exceeded, fmt.Errorf("%s exceeded %s in phase %s", s.name, limit, p.phase))
			}
		}
	}
	return exceeded
}
