package apply

import (
	"context"
	"time"

	"sluice/mailbox"
	"sluice/stages/apply/mvcc"
)

// recall is a job of the recaller.
type recall struct {
	values     *mvcc.Recall
	generation int
}

// recalled is a slab of values for the store. The recaller sends it again until the answer is not answerMore.
type recalled struct {
	slab       *mvcc.Recalled
	generation int
	answer     chan recallAnswer // capacity 1
}

type recallAnswer uint8

const (
	answerMore recallAnswer = iota // some of the slab has not been looked at
	answerDone
	answerStop // the memory for values is used up, or the state was replaced
)

const (
	// recallDelay is how long after the state was loaded the values come: until then others need the machine. It is
	// waited for in pieces of recallPause, with a look at whether they are still wanted.
	recallDelay, recallPause = time.Second, 50 * time.Millisecond
	// recallsMax is how many jobs can wait: states that are replaced within recallDelay.
	recallsMax = 2
	// recallPerStep is how many values are copied between two looks at whether somebody needs the machine, a tenth of a
	// millisecond, and recallPerTurn how many the applier takes in one go.
	recallPerStep, recallPerTurn = 64, 512
)

// recallValues has the recaller bring the newest values to memory, which the store has left in the database when it
// was loaded.
func (s *Stage) recallValues() {
	if values := s.store.Recall(); values != nil {
		// Without a place for the job the values stay where they are: the applier waits for nobody.
		_ = s.recalls.Sender(mailbox.Refuse).Send(context.Background(), recall{values, s.generation})
	}
}

// RunRecaller is the worker that copies the newest values after a start or an Install, for apply to keep in memory. It
// gives way to requests. It ends with mailbox.ErrClosed after Run.
func (s *Stage) RunRecaller(ctx context.Context) error {
	for {
		jobs, err := s.recalls.Receiver().Receive(ctx, nil)
		if err != nil {
			return err
		}
		for _, job := range jobs {
			if err := s.recall(ctx, job); err != nil {
				return err
			}
		}
	}
}

// recallable reports whether the state of a job is still the current one.
func (s *Stage) recallable(job recall) bool { return s.Installed() == job.generation }

// recallStep copies the next values. It holds a view only for that long: a read transaction that is held while waiting
// for apply would deadlock with a remap, and one that is held for the whole job would make the file grow.
func (s *Stage) recallStep(job recall) (slab *mvcc.Recalled, done bool) {
	v := s.View()
	defer v.Release()
	if v.generation != job.generation || v.reader == nil {
		return nil, true
	}
	return job.values.NextFrom(v.reader, recallPerStep)
}

// recall carries out one job.
func (s *Stage) recall(ctx context.Context, job recall) error {
	for waited := time.Duration(0); waited < recallDelay && s.recallable(job); waited += recallPause {
		if err := s.pause(ctx, recallPause); err != nil {
			return err
		}
	}
	pace := s.cfg.Requests.Pace()
	for done := false; !done; pace.GiveWay() {
		var slab *mvcc.Recalled
		slab, done = s.recallStep(job)
		for answer := answerMore; slab != nil && answer != answerDone; pace.GiveWay() {
			var err error
			if answer, err = s.adopted(ctx, recalled{slab: slab, generation: job.generation}); err != nil {
				return err
			}
			if answer == answerStop {
				return nil
			}
		}
	}
	return nil
}

// adopted sends r to apply and returns its answer.
func (s *Stage) adopted(ctx context.Context, r recalled) (recallAnswer, error) {
	r.answer = make(chan recallAnswer, 1)
	if err := s.work.Sender(mailbox.Wait).Send(ctx, work{recalled: &r}); err != nil {
		return 0, err
	}
	select {
	case answer := <-r.answer:
		return answer, nil
	case <-s.stopped:
		return 0, mailbox.ErrClosed
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// adopt takes the next values of a slab over, and shows them to readers once it has all.
func (s *Stage) adopt(r *recalled) recallAnswer {
	if r.generation != s.generation {
		return answerStop
	}
	done, room := s.store.Adopt(r.slab, recallPerTurn)
	switch {
	case !room:
		return answerStop
	case !done:
		return answerMore
	}
	s.publish()
	return answerDone
}
