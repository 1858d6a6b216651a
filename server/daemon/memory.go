package daemon

import (
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"

	"sluice/runtime/member"
	"sluice/runtime/settings"
	"sluice/server/config"
	"sluice/server/memory"
	"sluice/server/rpc/response"
	"sluice/tracing/metrics"
)

// LimitMemory sizes the member for a limit other than that of --memory-limit. Call it before Start.
func (d *Daemon) LimitMemory(limit memory.Limit) { d.memory = memoryPlan(d.cfg, limit) }

func memoryPlan(c *config.Config, limit memory.Limit) memory.Plan {
	p := memory.Split(limit, givenSizes(c))
	if c.EnableTracing {
		p.AddTracing(givenQueueSpans(c) * queueBytesPerSpan)
	}
	return p
}

// HeapLimit returns the part of the memory limit that is left for the Go runtime, or 0 without a limit.
func (d *Daemon) HeapLimit() int64 { return d.memory.Heap }

// givenSizes returns the settings that a memory limit must leave alone.
func givenSizes(c *config.Config) map[string]int64 {
	given := map[string]int64{}
	tuned := c.StartupChanges()
	zero := map[string]bool{ // 0 asks for the default, which the limit may lower
		"value-cache-bytes": c.ValueCacheBytes == 0, "read-budget-bytes": c.ReadBudgetBytes == 0,
		"watch-window-bytes": c.WatchWindowBytes == 0, "raft-log-bytes": c.RaftLogBytes == 0,
	}
	for _, name := range memory.Settings() {
		spec := settings.MustLookup(name)
		if c.Origin(name) != settings.FromDefault && !zero[name] {
			given[name] = c.Number(name)
		}
		if i := slices.IndexFunc(tuned, func(x settings.Change) bool { return x.Name == name }); i >= 0 {
			given[name], _ = spec.Type.Parse(tuned[i].Value) // config has checked it
		}
	}
	return given
}

// sizeMember applies the part of the plan that is fixed at start-up. derivedChanges has the rest.
func sizeMember(cfg *member.Config, p *memory.Plan) {
	for name, field := range map[string]*int64{
		"value-cache-bytes": &cfg.ValueCacheBytes, "watch-window-bytes": &cfg.WindowBytes,
		"raft-log-bytes": &cfg.LogBytes,
	} {
		if n, ok := p.Derived[name]; ok {
			*field = n
		}
	}
	cfg.BufferBytes, cfg.PeerBytes = p.Bytes(memory.DatabaseBuffers), p.Bytes(memory.PeerQueues)
	cfg.ResponseBytesMax, cfg.SnapshotBytes, cfg.ApplyBytes = p.ResponseBytes, p.SnapshotBytes, p.ApplyBytes
	cfg.ApplyingBytes = p.ApplyingBytes
}

// derivedChanges returns the tunable settings that the memory limit has changed.
func derivedChanges(p *memory.Plan) (changes []settings.Change) {
	for _, name := range slices.Sorted(maps.Keys(p.Derived)) {
		if spec := settings.MustLookup(name); spec.Tunable {
			changes = append(changes, settings.Change{Name: name, Value: spec.Type.Format(p.Derived[name])})
		}
	}
	return changes
}

// origin says where a setting's start-up value comes from.
func (d *Daemon) origin(name string) settings.Origin {
	if _, ok := d.memory.Derived[name]; ok {
		return settings.FromMemoryLimit
	}
	return d.cfg.Origin(name)
}

func logMemory(log *zap.Logger, p *memory.Plan) {
	size := func(name string, n int64) zap.Field { return zap.String(name, settings.Bytes.Format(n)) }
	fields := []zap.Field{zap.String("limit", "none")}
	if p.Limit.Bytes > 0 {
		fields = []zap.Field{
			size("limit", p.Limit.Bytes), zap.String("source", p.Limit.Source), size(memory.GoHeap, p.Heap),
			size("snapshot-bytes", p.SnapshotBytes),
		}
	}
	if p.ResponseBytes > 0 && p.ResponseBytes < response.BytesMax {
		fields = append(fields, size("largest-response", p.ResponseBytes))
	}
	for _, s := range p.Shares {
		fields = append(fields, size(s.Owner, s.Bytes*s.Copies))
	}
	log.Info("memory budget", fields...)
	for _, warning := range p.Warnings {
		log.Warn("memory use may exceed the limit", zap.String("reason", warning))
	}
}

// memoryUsage reads each owner's use and its current budget, which sluice tune may have changed.
func (d *Daemon) memoryUsage() memory.Usage {
	p, own := &d.memory, d.metrics.Own
	// The entries that wait for a stalled disk are in the log too, but count only towards the append backlog.
	unsynced := int64(metrics.Value(own.RaftUnsyncedBytes))
	used := map[string]int64{
		memory.ValueCache:      int64(metrics.Value(own.ValueCacheBytes)),
		memory.ReadBudget:      d.clients.ReadBudgetUsed(),
		memory.WatchWindow:     int64(metrics.Value(own.WatchWindowBytes)),
		memory.RaftLog:         max(int64(metrics.Value(own.RaftLogBytes))-unsynced, 0),
		memory.PeerQueues:      unsynced,
		memory.RaftUncommitted: int64(metrics.Value(own.RaftBacklogBytes)),
	}
	boxes, _ := d.metrics.Flow()
	for _, box := range boxes {
		s := box.Stats()
		used[mailboxOwner(s.Name)] += s.Bytes
	}
	for _, queue := range d.metrics.Turns() {
		if queue.Name == "client" {
			used[memory.ProposeQueue] += queue.Bytes
		}
	}
	used[memory.DatabaseBuffers] = d.member.BufferedBytes()
	used[memory.Tracing] = d.tracer.MemoryBytes()
	u := memory.Usage{Limit: p.Limit.Bytes, Source: p.Limit.Source}
	u.Owners = append(u.Owners, memory.Use{Owner: memory.GoHeap, Used: memory.HeapBytes(), Budget: p.Heap})
	for _, s := range p.Shares {
		budget := s.Bytes
		if text, tunable := d.settings.Get(s.Setting); tunable {
			budget, _ = settings.Bytes.Parse(text) // the registry has formatted it
		}
		u.Owners = append(u.Owners, memory.Use{Owner: s.Owner, Used: used[s.Owner], Budget: budget * s.Copies})
	}
	return u
}

// mailboxOwner returns the owner that a mailbox counts towards, or "".
func mailboxOwner(name string) string {
	switch {
	case name == "propose":
		return memory.ProposeQueue
	case name == "propose-system":
		return memory.SystemQueue
	case name == "watch":
		return memory.WatchQueue
	case name == "replicate-peers", strings.HasPrefix(name, "peer-"):
		return memory.PeerQueues
	}
	return ""
}
