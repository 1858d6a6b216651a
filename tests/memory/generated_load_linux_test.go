//go:build integration || long

package memory

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/load/loop"
)

// state is what happens to one member while the data is written.
type state string

const (
	alone            state = "alone"
	aloneKilled      state = "alone-killed" // right after the writes
	healthy          state = "healthy"
	throttled        state = "throttled"
	throttledLeader  state = "throttled-leader"
	catchingUp       state = "catching-up"
	killedCatchingUp state = "killed-catching-up"
)

// job is the background work that follows the writes.
type job string

const (
	compaction      job = "compaction"
	defragmentation job = "defragmentation"
	snapshot        job = "snapshot"
	hash            job = "hash"
)

// reading is a way to read the data.
type reading string

const (
	listing     reading = "list"
	streaming   reading = "stream"
	createOrGet reading = "create-or-get" // a small write with a large response
)

const (
	// prefixes is the number of parts of the key space that can be watched separately.
	prefixes = 32
	// txnBytesMax keeps a transaction below --max-request-bytes.
	txnBytesMax = 1 << 20
	// putsMax keeps the key index small and the load cheap.
	putsMax = 60_000
	// A transaction that fills the value cache has so many values of this size.
	cacheOps, cacheValueBytes = 50, 20_000
)

// load is one generated run. Some loads write more than the memory limit. In the others, it is the number of clients
// that can exceed it.
type load struct {
	limitMiB int
	// bySnapshot makes a member that is catching up get a snapshot if it lags by 5,000 entries.
	bySnapshot bool
	state      state

	valueBytes               []int // used in turn
	txns, ops, keys, writers int
	hotKey                   bool // every transaction also overwrites one small key, which scatters the history

	liveWatchers, resumingWatchers int
	prevKV, fragment               bool
	readers                        int
	reading                        reading
	bytesPerSecond                 int // that each watcher and stream reads

	job  job
	busy bool // writes go on during the job

	compactions   int           // come before a job of that kind; a member that catches up misses them
	compactionGap time.Duration // between two of them

	fullCache        bool // other keys are written first, and keep the value cache full
	largestList      bool // one list is just below the largest response
	deletionWatchers int
	slowBurst        slowBurst
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

func generate(seed uint64) load {
	rng := rand.New(rand.NewPCG(seed, 0))
	l := load{
		limitMiB: 256 >> (seed % 2), bySnapshot: seed/2%2 == 0,
		state: pick(rng, alone, alone, aloneKilled),
		valueBytes: pick(rng, []int{3000}, []int{200, 8000}, []int{10_000}, []int{100_000},
			[]int{100, 3000, 100_000}, []int{500_000}),
		writers: pick(rng, 4, 16), hotKey: rng.IntN(3) > 0,
		liveWatchers: pick(rng, 0, 1, prefixes), resumingWatchers: pick(rng, 0, 10, 100),
		prevKV: rng.IntN(2) == 0, fragment: rng.IntN(2) == 0,
		readers: pick(rng, 0, 4, 48), reading: pick(rng, listing, streaming, createOrGet),
		bytesPerSecond: pick(rng, 1<<20, 1<<20, 16<<20),
		job:            pick(rng, compaction, compaction, compaction, defragmentation, snapshot, hash),
		busy:           rng.IntN(3) == 0,
	}
	edges := rand.New(rand.NewPCG(seed, 1))
	if edges.IntN(4) == 0 { // just below a small write, a small read, and the window of a request
		l.valueBytes = []int{pick(edges, 16<<10, 64<<10, 256<<10) - 100}
	}
	l.compactions, l.compactionGap = pick(edges, 0, 5, 50, 300), pick(edges, 0, 0, 5*time.Millisecond)
	l.fullCache, l.largestList, l.deletionWatchers = edges.IntN(2) == 0, edges.IntN(3) == 0, pick(edges, 1, 1, 3)
	if edges.IntN(3) == 0 {
		l.slowBurst = slowBurst{
			writes: l.runningWritesMax() + pick(edges, -50, 1000, 1000), connections: pick(edges, 1, 1, 8),
		}
	}
	if rng.IntN(l.limitMiB) < 64 { // a cluster costs three times as much, so the larger limit gets fewer
		l.state = pick(rng, healthy, throttled, throttledLeader, catchingUp, catchingUp, killedCatchingUp)
	}
	dataMiB := pick(rng, 24, 64, l.limitMiB*5/4)
	if l.members() > 1 {
		dataMiB = pick(rng, 24, 128)
	}
	dataBytes, near := dataMiB<<20, edges.IntN(3) == 0
	if near { // just below one scan, the largest response, the usable memory or the limit
		usable := l.usableBytes()
		dataBytes, l.prevKV = pick(edges, usable/4, usable/2, usable, usable, l.limitMiB<<20)/100*97, true
	}
	puts := min(dataBytes/l.meanBytes(), putsMax)
	txnsMax := 1000
	if l.state == catchingUp {
		txnsMax = 6000 // beyond 5,000, it needs a snapshot
	}
	l.ops = max(min(pick(rng, 1, 30, 100), txnBytesMax/slices.Max(l.valueBytes)), puts/txnsMax)
	l.txns = puts / l.ops
	l.keys = max(l.txns*l.ops/pick(rng, 1, 1, 5, 50), l.ops)
	if near {
		l.keys = l.txns * l.ops
	} else if l.job == compaction && l.members() == 1 && l.meanBytes() >= 100_000 && rng.IntN(2) == 0 {
		// The most scattered history has one dead record beside each large live one. Independent choices rarely give it.
		l.keys = l.limitMiB << 20 * 3 / 2 / l.meanBytes()
		l.txns, l.ops, l.hotKey = l.keys, 1, true
	}
	return l
}

func (l load) members() int {
	if l.state == alone || l.state == aloneKilled {
		return 1
	}
	return 3
}

// usableBytes is the part of the limit from which docs/capacity.md derives every threshold.
func (l load) usableBytes() int { return (l.limitMiB - l.limitMiB/8 - 16) << 20 }

// runningWritesMax is about how many small writes run at once.
func (l load) runningWritesMax() int { return l.usableBytes() / 4 / (25 << 10) }

// cacheTxns is the number of transactions that come before the data.
func (l load) cacheTxns() int {
	if !l.fullCache {
		return 0
	}
	return l.usableBytes()/4/(cacheOps*cacheValueBytes) + 1
}

func (l load) meanBytes() int {
	sum := 0
	for _, n := range l.valueBytes {
		sum += n
	}
	return sum / len(l.valueBytes)
}

// keysIn returns how many keys have about so many bytes.
func (l load) keysIn(bytes int) int64 { return int64(min(max(bytes/l.meanBytes(), 1), l.keys)) }

func prefix(n int) string { return fmt.Sprintf("/%02d/", n%prefixes) }

var filler = strings.Repeat("v", txnBytesMax)

// txn returns the i-th transaction.
func (l load) txn(i int) clientv3.Op {
	var ops []clientv3.Op
	for put := i * l.ops; put < (i+1)*l.ops; put++ {
		n := loop.Scatter(put, l.keys)
		ops = append(ops, clientv3.OpPut(fmt.Sprint(prefix(n), n), filler[:l.valueBytes[n%len(l.valueBytes)]]))
	}
	if l.hotKey {
		ops = append(ops, clientv3.OpPut("hot", "v"))
	}
	return clientv3.OpTxn(nil, ops, nil)
}

// megabyteTxn returns the i-th transaction that puts 1 MB of cacheable values under prefix.
func megabyteTxn(prefix string, i int) clientv3.Op {
	var ops []clientv3.Op
	for op := range cacheOps {
		ops = append(ops, clientv3.OpPut(fmt.Sprint(prefix, i*cacheOps+op), filler[:cacheValueBytes]))
	}
	return clientv3.OpTxn(nil, ops, nil)
}
