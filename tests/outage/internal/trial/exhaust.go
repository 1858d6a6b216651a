package trial

import (
	"context"
	"fmt"
	"strings"

	"sluice/bench/launch/machine"
)

const (
	exhaustValueBytes = 500 << 10
	exhaustValuesMax  = 200
)

// exhaustVolume writes until m refuses calls or exits. After a sudden fill, Sluice either exits at once or serves a
// light load from the space that it held back, so clients would never meet a member that runs but cannot serve.
func (t *trial) exhaustVolume(ctx context.Context, m *member) error {
	if err := machine.Fill(m.volume(), nearlyFullBytes); err != nil {
		return err
	}
	value, exits := strings.Repeat("g", exhaustValueBytes), m.exits.Load()
	for i := range exhaustValuesMax {
		bounded, cancel := context.WithTimeout(ctx, t.timeout)
		_, _ = t.members[voters-1].client.Put(bounded, fmt.Sprint("growth/", i), value) // the leader may change
		_, err := m.client.Get(bounded, writtenKey)
		cancel()
		if m.exits.Load() > exits || strings.Contains(fmt.Sprint(err), "out of disk space") {
			return nil
		}
	}
	return fmt.Errorf("%s has not run out of space", m.Name)
}
