package persist

import "sluice/stages/persist/wal"

// Step writes, syncs and acknowledges a batch of messages. Run calls it with each batch that it receives. A simulator
// calls it instead of Run. After an error the stage must not be used again.
func (s *Stage) Step(batch []Message) error {
	in := s.Now()
	for i, m := range batch {
		s.core.merge(&s.plan, m)
		if i == len(batch)-1 || int64(s.plan.bytes) >= s.batchBytes.Load() {
			s.atBatchBytes.Set(entriesOf(batch[i+1:]))
			if err := s.execute(in, len(batch)); err != nil {
				return err
			}
			in = s.Now()
		}
	}
	return nil
}

// StepReread serves a batch of requests for the Reread worker from r. It leaves no segment open, because the next
// request may never come.
func (s *Stage) StepReread(r *wal.Reader, batch []Reread) {
	for _, m := range batch {
		entries, err := r.Read(m.First, m.Last, m.Terms, m.BytesMax)
		r.Close()
		s.Out.Reread(Rereadings{Entries: entries, Err: err})
	}
}
