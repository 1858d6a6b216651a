// Command controlplane measures the CPU time and peak memory of three members under a real Kubernetes control plane,
// for Sluice and for etcd. It then runs the apiserver workload of sluice bench at the same pace, and fails unless that
// predicts both ratios. It needs Linux. See docs/development.md.
//
//	go run ./bench/compare/controlplane
//	go run ./bench/compare/controlplane -alone -duration 30s -profiles /tmp/profiles
//
// It runs Kubernetes 1.34.3 on three members with kubeadm's flags. With 50 simulated kubelets, it rolls out 24
// deployments of five pods and changes 1,200 config maps in 70 s. The workload's ratios of CPU and memory must be
// within 15 % of the real ones.
//
// The apiserver workload has that run's mix: conditional updates (42 %, 2.9 KB), creates (18 %, 1.4 KB), leased events
// (15 %, 0.7 KB), gets (17 %) and deletes (7 %), with watches on 56 resources. Events expire after 30 s, and started
// members are compacted every 20 s, so that a short run includes both.
//
// With -lists, it measures consistent lists instead: one client lists a config map every 20 to 40 ms, beside 50
// updates of a secret per second. The API server uses one member, then a follower among three, then all three.
package controlplane

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"sluice/bench/launch"
	"sluice/bench/programs"
	"sluice/bench/stats"
)

type options struct {
	duration   time.Duration
	pairs      int
	lists      bool
	alone      bool
	kubernetes string // the directory of its programs
	profiles   string
	flags      string
}

func main() {
	var o options
	flag.DurationVar(&o.duration, "duration", 0, "length of each run's load (default 70s, or 15s with -lists)")
	flag.BoolVar(&o.lists, "lists", false, "measure only the latency of consistent lists")
	flag.IntVar(&o.pairs, "pairs", 1, "number of pairs of runs of each load")
	flag.BoolVar(&o.alone, "alone", false, "run only the control plane on Sluice")
	flag.StringVar(&o.kubernetes, "kubernetes", kubernetesDir(),
		"`directory` of kube-apiserver, kube-controller-manager and kube-scheduler")
	flag.StringVar(&o.profiles, "profiles", "",
		"write the CPU and heap profiles of Sluice's members under the control plane to this `directory`")
	flag.StringVar(&o.flags, "sluice-flags", "", "extra flags for Sluice")
	flag.Parse()
	if o.lists {
		o.duration = cmp.Or(o.duration, listsDuration)
	}
	o.duration = cmp.Or(o.duration, 70*time.Second)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := o.run(ctx)
	stop()
	programs.CleanUp()
	if err != nil {
		_, _ = fmt.Fprintln(os.Stderr, "controlplane:", err)
		os.Exit(1)
	}
}

// kubernetesDir returns the directory into which .ci/run installs Kubernetes.
func kubernetesDir() string {
	cache, _ := os.UserCacheDir() // without one, findKubernetes reports the missing programs
	return filepath.Join(cache, "sluice-kubernetes", kubernetesVersion, "bin")
}

func (o *options) run(ctx context.Context) error {
	if o.pairs < 1 || o.duration < time.Second {
		return errors.New("-pairs must be at least 1, and -duration at least 1s")
	}
	if err := findKubernetes(o.kubernetes); err != nil {
		return err
	}
	program, err := programs.Sluice()
	if err != nil {
		return err
	}
	sluice := server{launch.Server{Name: "Sluice", Program: program, Flags: strings.Fields(o.flags)}, o.profiles}
	plane := controlPlane(o.kubernetes, o.duration)
	if o.alone && o.lists {
		return o.compareLists(ctx, sluice)
	}
	if o.alone {
		printHead()
		_, err := measureAndPrint(ctx, sluice, plane)
		return err
	}
	tools, err := programs.Oracle()
	if err != nil {
		return err
	}
	etcd := server{Server: launch.Server{Name: "etcd", Program: tools.Etcd}}
	if o.lists {
		return o.compareLists(ctx, sluice, etcd)
	}
	printHead()
	actual, err := o.compare(ctx, sluice, etcd, plane)
	if err != nil {
		return err
	}
	sluice.profiles = ""
	predicted, err := o.compare(ctx, sluice, etcd, apiServerWorkload(actual.pace()))
	if err != nil {
		return err
	}
	return report(os.Stdout, actual, predicted)
}

// compare runs a load on both servers, in alternating order.
func (o *options) compare(ctx context.Context, sluice, etcd server, l driver) (c comparison, err error) {
	type side struct {
		server
		results *[]result
	}
	for _, order := range stats.Rounds(o.pairs, side{sluice, &c.sluice}, side{etcd, &c.etcd}) {
		for _, s := range order {
			r, err := measureAndPrint(ctx, s.server, l)
			if err != nil {
				return c, err
			}
			*s.results = append(*s.results, r)
		}
	}
	return c, nil
}

func measureAndPrint(ctx context.Context, s server, l driver) (result, error) {
	r, err := measure(ctx, s, l)
	if err != nil {
		return r, fmt.Errorf("%s on %s: %w", l.name, s.Name, err)
	}
	printRun(l.name, s.Name, r)
	return r, nil
}
