package rows

import (
	"context"
	"fmt"
	"time"
)

// FSYNC: puts on a disk that is slow to make things durable. The same delay lies below both members.
func slowDisks(s Settings) Family {
	family := Family{ID: "FSYNC", Title: "puts with every sync of the disk delayed"}
	for _, delay := range []time.Duration{time.Millisecond, 5 * time.Millisecond, 10 * time.Millisecond} {
		cell := func(t traffic) Cell {
			what := fmt.Sprintf("put 256 B, syncs %v longer", delay)
			c := t.cell(s, what, "put", Rate)
			run := c.Run
			c.Run = func(ctx context.Context, m *Member) (Sample, error) {
				sample, err := run(ctx, m)
				// No put is answered before a sync that began after it has ended.
				if least := micros(delay); err == nil && sample[P50] < least {
					err = fmt.Errorf("half of the puts took %.0f us and less: syncs are not delayed by %.0f us",
						sample[P50], least)
				}
				return sample, err
			}
			return c
		}
		keys := s.Size(keySpace)
		family.Groups = append(family.Groups, Group{Delay: delay, Cells: []Cell{
			cell(putTraffic(8, 64, keys, 256)),
			cell(putTraffic(100, 1000, keys, 256)).long(),
			cell(stockPutTraffic(8, 64, keys, 256)).long(),
		}})
	}
	return family
}
