package rows

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// connections is W18: the same puts in flight on few and on many connections. A limit that is shared between clients
// shows here, above all over long links.
func connections(s Settings) Family {
	const inFlight, largeBytes = 64, 256 << 10
	var cells []Cell
	for _, conns := range []int{1, 2, 64} {
		small := putTraffic(conns, 8*inFlight, s.Size(keySpace), 256).cell(s, "put 256 B", "put", Rate)
		// The lean client cannot send a request that exceeds the window of its stream.
		large := stockPutTraffic(conns, inFlight, inFlight, largeBytes).cell(s, "put 256 KiB", "put", Rate)
		cells = append(cells, small.at(false).long(), large.thenCompact().at(false).long())
	}
	return Family{ID: "W18", Title: "puts by number of connections", Asked: true, Groups: []Group{
		{Members: clusterMembers, Cells: cells},
	}}
}

// thenCompact removes the history after each run, which would otherwise fill the quota.
func (c Cell) thenCompact() Cell {
	run := c.Run
	c.Run = func(ctx context.Context, m *Member) (Sample, error) {
		sample, err := run(ctx, m)
		if err != nil {
			return nil, err
		}
		client, err := m.daemon.Connect()
		if err != nil {
			return nil, err
		}
		defer func() { _ = client.Close() }() // its calls have returned
		last, err := client.Put(ctx, key(0), "")
		if err == nil {
			_, err = client.Compact(ctx, last.Header.Revision, clientv3.WithCompactPhysical())
		}
		return sample, err
	}
	return c
}
