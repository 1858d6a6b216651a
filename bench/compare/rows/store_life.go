package rows

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/compare"
	"sluice/bench/compare/store/life"
	"sluice/bench/programs"
)

const lifeKeys = 3_000_000

// lifeOptions are the flags of compare store --life.
type lifeOptions struct {
	life.Config
	enabled, etcdAlone bool
	memoryMiB          int64
	skip               string
}

func (o *lifeOptions) add(f *flags.Set) {
	f.BoolVar(&o.enabled, "life", false, "take an aged store with Kubernetes' sizes through its whole life, under "+
		"load; --keys is then 3000000 by default, which gives 20 GB")
	f.Int64Var(&o.memoryMiB, "memory-mib", 0, "with --life, limit each member to this many `MiB`, in a new child of "+
		"--cgroup or of this process's cgroup")
	f.StringVar(&o.skip, "skip", "", "with --life, leave out these comma-separated `steps`: "+
		strings.Join(life.Skippable(), ", ")+". The last hash is always checked")
	f.BoolVar(&o.etcdAlone, "etcd-alone", false, "with --life, measure only etcd")
	f.StringVar(&o.Logs, "logs", "", "with --life, keep the members' logs in this `directory`")
	f.DurationVar(&o.StepTimeout, "step-timeout", 10*time.Minute, "with --life, give up a step or a hash after this "+
		"`duration`")
	f.DurationVar(&o.ScrubTime, "scrub-time", time.Minute, "with --life, observe the scrub for at most this `duration`")
}

// checkFlags rejects the flags that would have no effect.
func (o *lifeOptions) checkFlags(c *compare.Comparison) {
	for _, name := range []string{"memory-mib", "skip", "etcd-alone", "logs", "step-timeout", "scrub-time"} {
		c.Validate(o.enabled || !c.Flags.Given(name), "--"+name+" requires --life")
	}
	for _, name := range []string{"value-bytes", "revisions", "orderly", "pairs", "control"} {
		c.Validate(!o.enabled || !c.Flags.Given(name), "--"+name+" cannot be combined with --life")
	}
	c.Validate(!o.etcdAlone || !c.Alone, "--alone cannot be combined with --etcd-alone")
}

// compare runs each server once. It keeps the completed steps of a run that fails or is interrupted.
func (o *lifeOptions) compare(c *compare.Comparison) {
	o.MemoryBytes, o.Skipped = o.memoryMiB<<20, strings.FieldsFunc(o.skip, func(r rune) bool { return r == ',' })
	c.Check(flags.Invalid(o.Check()))
	servers := c.Servers()
	if o.etcdAlone {
		servers = servers[1:]
	}
	if !c.Alone || !slices.Contains(o.Skipped, "etcd-opens") {
		var err error
		o.Etcd, err = programs.Oracle()
		c.Check(err)
	}
	limit := "no memory limit"
	if o.memoryMiB > 0 {
		limit = fmt.Sprint(o.memoryMiB, " MiB for each member")
	}
	name := fmt.Sprintf("%d keys, 500 writes and 500 reads a second, %s", o.Keys, limit)
	c.Out.Linef("%s", name)
	c.Compare(compare.Row{Name: name, Servers: servers, Stepwise: true, Script: func(t *compare.Trial) {
		c.Progress.Clear()
		t.Check(o.Run(t, t.Server, c.Out, func(r life.Row) {
			if r.Err == nil {
				t.Add(r.Step+", s", r.Time.Seconds())
				t.Add(r.Step+", CPU s", r.CPU.Seconds())
				t.Add(r.Step+", MB read", float64(r.ReadBytes)/1e6)
				t.Add(r.Step+", anonymous MiB", float64(r.AnonymousBytesMax>>20))
				t.Add(r.Step+", file MB", float64(r.FileBytes)/1e6)
				t.Add(r.Step+", failed calls", float64(r.FailedCalls))
				t.Add(r.Step+", write p99 ms", r.WriteP99.Seconds()*1000)
			}
		}))
	}})
}
