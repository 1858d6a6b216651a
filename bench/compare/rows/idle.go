package rows

import (
	"time"

	"sluice/bench/compare"
)

const idleAbout = `Measures what members cost without any request, on Sluice and on etcd 3.7.4. The figures are ` +
	`sums over the members. A run of over two minutes includes Go's periodic garbage collection. Needs Linux.`

func compareIdle(c *compare.Comparison) {
	duration := c.Flags.Duration("duration", 10*time.Second, "length of a run")
	members := c.Flags.Int("members", 3, "`number` of members")
	clients := c.Flags.Int("connections", 0, "`number` of clients that read a key just before the run, and stay connected")
	c.Parse()
	c.Validate(*duration >= time.Second && *members >= 1 && *members <= 7 && *clients >= 0 && *clients <= 10_000,
		"--duration must be at least 1s, --members 1 to 7, and --connections 0 to 10000")
	cluster := &compare.Cluster{Members: *members}
	c.Compare(compare.Row{Name: "Idle members", Cluster: cluster, Script: func(t *compare.Trial) {
		t.Sleep(settle) // until the members have finished their start-up work
		for _, client := range connectAll(t, *clients) {
			client.get("key")
		}
		before := t.Totals()
		t.Sleep(*duration)
		after := t.Totals()
		t.Add("CPU, ms per second", 1000*(after.CPU-before.CPU).Seconds()/duration.Seconds())
		t.Add("context switches per second", float64(after.Timeslices-before.Timeslices)/duration.Seconds())
		t.Add("anonymous memory, MiB", mebi(after.Anonymous))
	}})
}
