package persist

import (
	"context"
	"time"
)

// receive waits for a message and takes all that are queued. It may wait briefly for more; see linger and grouping.
func (s *Stage) receive(ctx context.Context) ([]Message, error) {
	limit := time.Duration(s.lingerMax.Load())
	want, until := s.linger.expect(limit)
	if want == 0 {
		return s.receiveGroup(ctx, limit)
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

// receiveGroup receives a batch, and lets it wait for the rest of its group if that is likely to come.
func (s *Stage) receiveGroup(ctx context.Context, limit time.Duration) ([]Message, error) {
	batch, err := s.In.Receive(ctx, s.batch[:0])
	first, _ := indexesOf(batch)
	wait, want := s.grouping.wait(s.Now(), limit), groupFrom(first)
	if err != nil || wait == 0 || first == 0 || entriesOf(batch) >= want {
		return batch, err
	}
	defer s.In.Begin()
	batch = s.collect(ctx, batch, want, wait)
	_, commit := indexesOf(batch)
	s.grouping.waited(entriesOf(batch) >= want && commit < first)
	return batch, ctx.Err()
}

// indexesOf returns the index of the first entry in batch and the highest commit index, or 0 if there is none.
func indexesOf(batch []Message) (first, commit uint64) {
	for _, m := range batch {
		if a, ok := m.(Append); ok {
			if commit = max(commit, a.HardState.GetCommit()); first == 0 && len(a.Entries) > 0 {
				first = a.Entries[0].GetIndex()
			}
		}
	}
	return first, commit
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
