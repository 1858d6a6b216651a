// Package controlplane measures the CPU time and peak memory of three members under a real Kubernetes control plane,
// for Sluice and for etcd. It then runs the apiserver workload of sluice bench at the same pace, and fails unless that
// predicts both ratios. It needs Linux. See docs/development.md.
//
//	go run ./bench compare controlplane
//	go run ./bench compare controlplane --alone --duration 30s --profiles /tmp/profiles
//
// It runs Kubernetes 1.34.3 on three members with kubeadm's flags. With 50 simulated kubelets, it rolls out 24
// deployments of five pods and changes 1,200 config maps in 70 s. The workload's ratios of CPU and memory must be
// within 15 % of the real ones.
//
// The apiserver workload has that run's mix: conditional updates (42 %, 2.9 KB), creates (18 %, 1.4 KB), leased events
// (15 %, 0.7 KB), gets (17 %) and deletes (7 %), with watches on 56 resources. Events expire after 30 s, and started
// members are compacted every 20 s, so that a short run includes both.
//
// compare lists measures consistent lists instead: one client lists a config map every 20 to 40 ms, beside 50
// updates of a secret per second. The API server uses one member, then a follower among three, then all three.
package controlplane

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/stats"
)

const about = `Measures the CPU time and peak memory of three members under a real Kubernetes control plane, on ` +
	`Sluice and on etcd 3.7.4. It fails unless the apiserver workload predicts both ratios. With --alone, it runs only ` +
	`the control plane. Needs Linux. See go doc ./bench/compare/controlplane.`

// options are what the two commands share.
type options struct {
	*compare.Comparison
	duration   time.Duration
	kubernetes string // the directory of its programs
}

// parse reads the command line without the named common flags, and finds the programs.
func (o *options) parse(f *flags.Set, args []string, without ...string) ([]launch.Server, error) {
	f.DurationVar(&o.duration, "duration", o.duration, "length of each run's load")
	f.StringVar(&o.kubernetes, "kubernetes", kubernetesDir(),
		"`directory` of kube-apiserver, kube-controller-manager and kube-scheduler")
	if err := o.Parse(f, args, without...); err != nil {
		return nil, err
	}
	if o.duration < time.Second {
		return nil, flags.Invalid(errors.New("--duration must be at least 1s"))
	}
	if err := findKubernetes(o.kubernetes); err != nil {
		return nil, err
	}
	return o.Servers()
}

// kubernetesDir returns the directory into which .ci/run installs Kubernetes.
func kubernetesDir() string {
	cache, _ := os.UserCacheDir() // without one, findKubernetes reports the missing programs
	return filepath.Join(cache, "sluice-kubernetes", kubernetesVersion, "bin")
}

// Run is the command compare controlplane.
func Run(ctx context.Context, h host.Host, args []string) error {
	c, f := compare.New(h, "controlplane", about)
	o := options{Comparison: c, duration: 70 * time.Second}
	profiles := f.String("profiles", "",
		"write the CPU and heap profiles of Sluice's members under the control plane to this `directory`")
	servers, err := o.parse(f, args, "control", "json")
	if err != nil {
		return err
	}
	printRow := startTable(c.Out)
	actual, err := o.measurePairs(ctx, servers, controlPlane(o.kubernetes, o.duration), *profiles, printRow)
	if err != nil || c.Alone {
		return errors.Join(err, c.Out.Err())
	}
	predicted, err := o.measurePairs(ctx, servers, apiServerWorkload(actual.pace()), "", printRow)
	if err != nil {
		return err
	}
	return report(c.Out, actual, predicted)
}

// measurePairs runs a load on the servers in alternating order, and prints each run. Only Sluice is profiled.
func (o *options) measurePairs(
	ctx context.Context, servers []launch.Server, l driver, profiles string, printRow func(cells ...string),
) (c comparison, _ error) {
	for _, order := range stats.Rounds(o.Pairs, servers...) {
		for _, s := range order {
			results, dir := &c.sluice, profiles
			if s.Name == "etcd" {
				results, dir = &c.etcd, ""
			}
			r, err := measure(ctx, o.Config(s, 3), l, dir)
			if err != nil {
				return c, fmt.Errorf("%s on %s: %w", l.name, s.Name, err)
			}
			printRow(r.cells(l.name, s.Name)...)
			*results = append(*results, r)
		}
	}
	return c, nil
}
