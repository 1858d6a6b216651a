package rows

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"sluice/bench/load/builtin"
	"sluice/bench/load/lean"
	"sluice/bench/load/loop"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// getTraffic reads random keys.
func getTraffic(conns, clients, keys int, serializable bool) traffic {
	return traffic{conns: conns, clients: clients, lean: func(_ int, g *rand.Rand) caller {
		var key []byte
		return calls(func(_ time.Time, dst []byte) (string, []byte) {
			key = appendKey(key[:0], g.IntN(keys))
			return methodRange, appendGet(dst, key, serializable)
		})
	}}
}

func stockGetTraffic(conns, clients, keys int, serializable bool) traffic {
	var opts []clientv3.OpOption
	if serializable {
		opts = append(opts, clientv3.WithSerializable())
	}
	call := func(ctx context.Context, c *clientv3.Client, g *rand.Rand) error {
		_, err := c.Get(ctx, key(g.IntN(keys)), opts...)
		return err
	}
	return traffic{conns: conns, clients: clients, stock: call}
}

// W5: reads of one key.
func gets(s Settings) Family {
	keys := s.Size(keySpace)
	many := getTraffic(8, 64, keys, false)
	reference := &referenceRate{s: s, traffic: many}
	return Family{ID: "W5", Title: "get", Groups: []Group{{Fill: filled(keys, 256), Cells: []Cell{
		stockGetTraffic(1, 1, keys, false).cell(s, "linearizable get", "get", P50),
		getTraffic(1, 1, keys, false).cell(s, "linearizable get", "get", P50),
		stockGetTraffic(8, 64, keys, false).cell(s, "linearizable get", "get", CPU, Allocs),
		many.cell(s, "linearizable get", "get", CPU, Allocs),
		stockGetTraffic(8, 64, keys, true).cell(s, "serializable get", "get", CPU, Allocs).long(),
		getTraffic(8, 64, keys, true).cell(s, "serializable get", "get", CPU, Allocs),
		getTraffic(100, 1000, keys, false).cell(s, "linearizable get", "get", CPU),
		many.cellAmongWatches(s, s.Size(2000), "linearizable get", "get", CPU, Allocs),
		reference.cell(many, "linearizable get at 40 % of etcd's rate", 0.4),
		reference.cell(many, "linearizable get at 70 % of etcd's rate", 0.7),
	}}}}
}

// mixedTraffic reads, and writes once in so many calls.
func mixedTraffic(conns, clients, keys, size, onePutIn int) traffic {
	value := builtin.Noise(size)
	return traffic{conns: conns, clients: clients, lean: func(_ int, g *rand.Rand) caller {
		var key []byte
		return calls(func(_ time.Time, dst []byte) (string, []byte) {
			key = appendKey(key[:0], g.IntN(keys))
			if g.IntN(onePutIn) == 0 {
				return methodPut, appendPut(dst, key, value, 0)
			}
			return methodRange, appendGet(dst, key, false)
		})
	}}
}

// listLoop lists a range again and again until ctx ends.
func listLoop(q rangeQuery) func(ctx context.Context, m *Member) error {
	return func(ctx context.Context, m *Member) error {
		plan := loop.Plan{InFlight: 1}
		err := m.send(ctx, lean.Load{Plan: plan, Next: func(_ int, _ time.Time, dst []byte) (string, []byte) {
			return methodRange, q.append(dst)
		}})
		return ended(ctx, err)
	}
}

// ended turns the error of something that was stopped on purpose into nil.
func ended(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil
	}
	return err
}

// W6: reads and writes together, and with a long read beside them.
func mixes(s Settings) Family {
	keys := s.Size(keySpace)
	most := mixedTraffic(8, 64, keys, 256, 10)
	half := mixedTraffic(8, 64, keys, 256, 2)
	reference := &referenceRate{s: s, traffic: most}
	beside := most
	beside.beside = listLoop(rangeQuery{key: key(0), end: key(keys)})
	return Family{ID: "W6", Title: "reads and writes", Groups: []Group{{Fill: filled(keys, 256), Cells: []Cell{
		most.cell(s, "9 gets to a put, 256 B", "call"),
		half.cell(s, "1 get to a put, 256 B", "call"),
		reference.cell(beside, "9 gets to a put at 25 % of etcd's rate, LIST of all keys looping", 0.25,
			P99),
	}}}}
}
