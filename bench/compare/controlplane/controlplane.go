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
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"sluice/bench/compare"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

// About is the help text of compare controlplane.
const About = `Measures the CPU time and peak memory of three members under a real Kubernetes control plane, on ` +
	`Sluice and on etcd 3.7.4. It fails unless the apiserver workload predicts both ratios. With --alone, it runs only ` +
	`the control plane. Needs Linux. See go doc ./bench/compare/controlplane.`

// tolerance is how far the workload's ratios may be from the control plane's, as a fraction of the latter.
const tolerance = 0.15

// options are what the commands share.
type options struct {
	duration   time.Duration
	kubernetes string // the directory of its programs
}

// parse reads the command line without the named common flags, and finds Kubernetes.
func parse(c *compare.Comparison, duration time.Duration, without ...string) (o options) {
	c.Flags.DurationVar(&o.duration, "duration", duration, "length of each run's load")
	c.Flags.StringVar(&o.kubernetes, "kubernetes", kubernetesDir(),
		"`directory` of kube-apiserver, kube-controller-manager and kube-scheduler")
	c.Parse(without...)
	c.Validate(o.duration >= time.Second, "--duration must be at least 1s")
	c.Check(findKubernetes(o.kubernetes))
	return o
}

// kubernetesDir returns the directory into which .ci/run installs Kubernetes.
func kubernetesDir() string {
	cache, _ := os.UserCacheDir() // without one, findKubernetes reports the missing programs
	return filepath.Join(cache, "sluice-kubernetes", kubernetesVersion, "bin")
}

// Run is the command compare controlplane.
func Run(c *compare.Comparison) {
	profiles := c.Flags.String("profiles", "",
		"write the CPU and heap profiles of Sluice's members under the control plane to this `directory`")
	o := parse(c, 70*time.Second, "control")
	if *profiles != "" {
		c.Sluice.Flags = append(c.Sluice.Flags, "--enable-pprof")
	}
	actual := c.Measure(compare.Row{Name: "control plane", Cluster: kubeadm(3), Script: func(t *compare.Trial) {
		o.runControlPlane(t, func(work func()) { observe(t, work, *profiles) })
	}})
	actual.Print(c.Out)
	if actual.Err != nil || c.Alone {
		return
	}
	median := func(name string) float64 {
		return stats.Median(slices.Concat(actual.Values(compare.Sluice, name), actual.Values(compare.Etcd, name)))
	}
	predicted := c.Measure(compare.Row{Name: "workload", Cluster: kubeadm(3), Script: func(t *compare.Trial) {
		runWorkload(t, int(median(requests)), median(requestRate))
	}})
	predicted.Print(c.Out)
	if predicted.Err == nil {
		c.Check(checkPrediction(c.Out, actual, predicted))
	}
}

// checkPrediction returns an error if the workload does not predict a ratio.
func checkPrediction(out *term.Writer, actual, predicted compare.Result) (missed error) {
	for _, name := range []string{cpuPerRequest, peakMemory} {
		ratio := func(r compare.Result) float64 { return r.Ratio(name, compare.Sluice, compare.Etcd).Median }
		deviation := ratio(predicted)/ratio(actual) - 1
		out.Linef("%s: the workload's ratio differs by %+.0f %%.", name, 100*deviation)
		if !(math.Abs(deviation) <= tolerance) {
			missed = errors.Join(missed, fmt.Errorf("%s: the workload does not predict the ratio within %.0f %%",
				name, 100*tolerance))
		}
	}
	return missed
}
