package persist

import (
	"context"
	"time"
)

// receive waits for a message and takes all that are queued. It may wait briefly for more; see linger.
func (s *Stage) receive(ctx context.Context) ([]Message, error) {
	want, until := s.linger.expect(time.Duration(s.lingerMax.Load()))
	if want == 0 {
		return s.In.Receive(ctx, s.batch[:0])
	}
	defer s.In.Begin()
	batch, err := s.In.TryReceive(s.batch[:0])
	early := entriesOf(batch) // these came during the sync
	if len(batch) == 0 {
		batch, err = s.In.Receive(ctx, batch)
	}
	left := time.Duration(until - s.Now())
	if err != nil || entriesOf(batch)-early >= want || left <= 0 {
		return batch, err
	}
	batch = s.collect(ctx, batch, early+want, left)
	s.linger.gave(entriesOf(batch)-early, want)
	return batch, ctx.Err()
}

// collect adds messages to batch until it has so many entries, for at most wait.
func (s *Stage) collect(ctx context.Context, batch []Message, entries int, wait time.Duration) []Message {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	defer s.atLinger.Set(0)
	for err := error(nil); err == nil && entriesOf(batch) < entries; {
		s.atLinger.Set(entriesOf(batch))
		batch, err = s.In.Receive(ctx, batch) // if the mailbox is closed, the next call reports that again
	}
	return batch
}
