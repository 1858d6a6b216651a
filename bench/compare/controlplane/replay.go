package controlplane

import (
	"path/filepath"
	"strings"
	"time"

	"sluice/bench/command/record"
	"sluice/bench/compare"

	benchmark "sluice/bench/command/measure"
)

// ReplayAbout is the help text of compare replay.
const ReplayAbout = `Records a real Kubernetes control plane on three members of Sluice and of etcd 3.7.4, and ` +
	`replays each recording on the same members. The last table of each replay compares it with the original. Needs ` +
	`Linux.`

// Replay is the command compare replay.
func Replay(c *compare.Comparison) {
	o := parse(c, 70*time.Second, "control", "json", "pairs")
	c.Measure(compare.Row{Name: "replay", Cluster: kubeadm(3), Script: func(t *compare.Trial) {
		c.Progress.Clear()
		dir := t.Cluster.Dir
		file := filepath.Join(dir, "traffic.rec")
		connection := []string{
			"--endpoints", strings.Join(t.Cluster.Endpoints(), ","), "--cacert", filepath.Join(dir, "ca.pem"),
			"--cert", filepath.Join(dir, "member.pem"), "--key", filepath.Join(dir, "member.key"),
		}
		t.Part(t, func(t *compare.Trial) { // the control plane ends before the replay
			o.runControlPlane(t, func(work func()) {
				wait := t.Go(func() {
					t.Check(record.Run(t, c.Host, append(connection, "--out", file, "--duration", o.duration.String())))
				})
				work()
				wait()
			})
		})
		t.Check(benchmark.Stages(t, c.Host, append(connection, "--replay", file)))
	}})
}
