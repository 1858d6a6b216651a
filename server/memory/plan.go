package memory

import (
	"fmt"
	"math"
	"strings"

	"sluice/runtime/settings"
)

// The owners of memory, as named in the log and in metrics.
const (
	ValueCache      = "value-cache"
	ReadBudget      = "read-budget"
	WatchWindow     = "watch-window"
	RaftLog         = "raft-log"
	RaftUncommitted = "raft-uncommitted"
	ProposeQueue    = "propose-queue"
	SystemQueue     = "system-queue"
	WatchQueue      = "watch-queue"
	PeerQueues      = "peer-queues"
	DatabaseBuffers = "database-buffers"
	GoHeap          = "go-heap" // includes all others, but for the value cache
)

// owners lists the part of the usable memory that each owner may take.
var owners = []struct {
	name, setting string // no setting: only the limit sizes it
	divisor       int64
	copies        int64 // how many there are of this size
}{
	{ValueCache, cacheSetting, 4, 1},
	{ReadBudget, "read-budget-bytes", 8, 1},
	{WatchWindow, "watch-window-bytes", 32, 1},
	{RaftLog, "raft-log-bytes", 64, 1},
	{RaftUncommitted, "raft-uncommitted-bytes", 32, 1},
	{ProposeQueue, "mailbox-propose-bytes", 32, 5}, // the mailbox, and four times as much in the fair queue
	{SystemQueue, "mailbox-system-bytes", 128, 1},
	{WatchQueue, "mailbox-watch-bytes", 64, 1},
	// While its disk is stalled, a member serves until one copy of PeerQueues or all DatabaseBuffers are full.
	{PeerQueues, "", 16, 2},      // a leader's queues to two followers, or a follower's inbox and append backlog
	{DatabaseBuffers, "", 48, 3}, // one is filled while two are written
}

const (
	// bufferBytes is the default size of the owners without a setting.
	bufferBytes = 64 << 20
	// forwardedBytesMax is the default size of a follower's queue to its leader.
	forwardedBytesMax = 80 << 20
	// applyBytesMin keeps apply busy until the leader resends what was dropped, even with the largest entries.
	applyBytesMin = 8 << 20
	// reserveBytes and one reserveDivisor-th of the limit are left for the program's code, the kernel, the page cache,
	// and replaced cache blocks that wait for a collection.
	reserveBytes, reserveDivisor = 16 << 20, 8
	// cacheBytesMax is the largest value cache that a limit gives. Without a limit the cache is small, because a member
	// must then fit wherever etcd does.
	cacheBytesMax = 1 << 30
	cacheSetting  = "value-cache-bytes"
	// granule is the unit of derived sizes, which keeps them readable.
	granule = 256 << 10
	// These two settings limit the size and the number of pending writes.
	waitingBytesSetting, waitingSetting = "waiting-bytes-max", "waiting-max"
	// unsyncedSetting limits the applied entries that wait for the disk. They are a part of PeerQueues.
	unsyncedSetting = "raft-unsynced-bytes"
	// pendingOverheadBytes is what a pending write holds besides its data: a goroutine, a stream and a pooled buffer.
	pendingOverheadBytes = 32 << 10
)

// Share is the memory of one owner.
type Share struct {
	Owner, Setting string
	Bytes, Copies  int64 // the owner holds up to Copies times Bytes
}

// Plan is the division of a limit. Without a limit it holds the configured sizes, and its other fields are zero.
type Plan struct {
	Limit  Limit
	Shares []Share
	// Derived holds the settings whose values the limit has changed.
	Derived map[string]int64
	// Ceilings holds the largest value of each setting that fits the limit. It may exceed the setting's default.
	Ceilings map[string]int64

	Heap          int64 // soft limit of the Go runtime
	ResponseBytes int64 // larger responses are refused; also the read budget's ceiling
	SnapshotBytes int64 // of log entries between two snapshots; a restart holds those after the last one in memory
	ApplyBytes    int64 // of committed entries that wait for apply; a follower with more takes no new ones
	ApplyingBytes int64 // of those that apply takes at once, and that a catch-up may queue
	Warnings      []string

	// RunningWritesBytes bounds the running writes of each size class. It admits twice the data of RaftUncommitted:
	// enough to keep the log busy, and little enough to finish before the request timeout on a slow disk.
	RunningWritesBytes int64
}

// Split divides a limit. given holds the settings that the operator has set, which are kept even if they do not fit.
// Only the value cache is raised above its default.
func Split(limit Limit, given map[string]int64) Plan {
	p := Plan{Limit: limit, Derived: map[string]int64{}, Ceilings: map[string]int64{}}
	available, total := usable(limit.Bytes), int64(0)
	var oversized []string
	for _, o := range owners {
		fair := int64(math.MaxInt64)
		if limit.Bytes > 0 {
			fair = part(available, o.divisor)
		}
		size := min(fair, bufferBytes)
		if o.setting != "" {
			size = p.settle(o.setting, fair, given)
		}
		if size > fair {
			oversized = append(oversized, describeOversized(o.setting, size, fair))
		}
		if o.name == PeerQueues {
			if unsynced := p.settle(unsyncedSetting, fair, given); unsynced > max(fair, size) {
				oversized = append(oversized, describeOversized(unsyncedSetting, unsynced, fair))
				total += min(unsynced-size, math.MaxInt64-total)
			}
		}
		p.Shares = append(p.Shares, Share{Owner: o.name, Setting: o.setting, Bytes: size, Copies: o.copies})
		total += min(size*o.copies, math.MaxInt64-total)
	}
	if limit.Bytes == 0 {
		return p
	}
	p.Heap = max(available-p.Bytes(ValueCache), part(available, 4))
	p.SnapshotBytes = part(available, 8)
	p.ApplyingBytes = min(part(available, 32), bufferBytes)
	if limit.Hard > 0 {
		hard := usable(limit.Hard)
		p.ResponseBytes = 4 * part(hard, 8) // etcd needs three times the size of a response
		p.ApplyBytes = max(part(hard, 8), applyBytesMin)
		// Only a running write has a goroutine, and a second copy as its log entry. Most of a burst waits without.
		p.RunningWritesBytes = part(hard, 4)
		p.limitPending(waitingBytesSetting, 3*part(hard, 8), given)
		p.limitPending(waitingSetting, 3*part(hard, 4)/pendingOverheadBytes, given)
	}
	if limit.Bytes < LimitMin {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the %s limit of %s is too small; sizing for %s, which may exceed it",
			limit.Source, format(limit.Bytes), format(LimitMin)))
	}
	if total > available {
		p.Warnings = append(p.Warnings, fmt.Sprintf("explicit settings do not fit the memory limit of %s: %s",
			format(limit.Bytes), strings.Join(oversized, ", ")))
	}
	return p
}

func describeOversized(setting string, size, fair int64) string {
	return fmt.Sprintf("%s=%s (its share is %s)", setting, format(size), format(fair))
}

// limitPending derives a limit on pending writes, unless the share is beyond the setting's range.
func (p *Plan) limitPending(setting string, fair int64, given map[string]int64) {
	if _, most := settings.MustLookup(setting).Bounds(); fair <= most {
		p.settle(setting, fair, given)
	}
}

// settle returns the size that a setting allows, and records its ceiling and any derived value.
func (p *Plan) settle(setting string, fair int64, given map[string]int64) int64 {
	if p.Limit.Bytes > 0 {
		p.Ceilings[setting] = fair
	}
	if n, ok := given[setting]; ok {
		return max(n, 0)
	}
	if setting == cacheSetting && p.Limit.Bytes > 0 {
		fair = min(fair, cacheBytesMax)
	} else if usual := settings.MustLookup(setting).DefaultNumber(); usual != 0 && usual <= fair { // 0 is unlimited
		return usual
	}
	p.Derived[setting] = fair
	return fair
}

// Bytes returns the size of one copy of an owner.
func (p *Plan) Bytes(owner string) int64 {
	for _, s := range p.Shares {
		if s.Owner == owner {
			return s.Bytes
		}
	}
	panic("memory: unknown owner " + owner)
}

// ForwardedBytes returns the size of a follower's queue to its leader. It has room for the running writes of both size
// classes, so only writes whose callers have given up can fill it.
func (p *Plan) ForwardedBytes(requestBytesMax int64) int64 {
	return min(max(2*p.Bytes(PeerQueues), 4*p.Bytes(RaftUncommitted))+requestBytesMax, forwardedBytesMax)
}

// Settings returns the names of the settings that a limit sizes.
func Settings() []string {
	names := []string{waitingBytesSetting, waitingSetting, unsyncedSetting}
	for _, o := range owners {
		if o.setting != "" {
			names = append(names, o.setting)
		}
	}
	return names
}

func usable(limit int64) int64 {
	limit = max(limit, LimitMin)
	return (limit - limit/reserveDivisor - reserveBytes) >> 20 << 20
}

// part returns a fraction of n, in whole MiB if it is more than a few.
func part(n, divisor int64) int64 {
	n /= divisor
	if n >= 4<<20 {
		return n >> 20 << 20
	}
	return n / granule * granule
}

func format(n int64) string { return settings.Bytes.Format(n) }
