package member

import (
	"context"
	"errors"
	"fmt"
)

var errLogBehind = errors.New("the commit waits for the log")

// steppedLog is the WAL as the backend of a Stepped member sees it. Nothing can block there. TaskCommit therefore ends
// early while the WAL is behind, and any other task that needs a commit first makes the WAL catch up.
type steppedLog struct {
	stepped *Stepped
	step    func(context.Context, Task) error

	committing bool   // TaskCommit is running
	awaited    uint64 // by a commit that has ended early, or 0
}

// SetNestedStep replaces Step for the turns of persist and replicate that run within another task, while that waits
// for the WAL. step must call Step, and may observe it.
func (s *Stepped) SetNestedStep(step func(context.Context, Task) error) { s.log.step = step }

// AwaitStored implements backend.Log.
func (l *steppedLog) AwaitStored(ctx context.Context, index uint64) error {
	s := l.stepped
	for s.m.stored.get() < index {
		if l.committing {
			l.awaited = index
			return errLogBehind
		}
		if !s.Runnable(TaskPersist) && !s.Runnable(TaskReplicate) {
			return fmt.Errorf("the database waits for entry %d, which is not on its way to the WAL", index)
		}
		for _, task := range [...]Task{TaskPersist, TaskReplicate} {
			if err := l.step(ctx, task); err != nil {
				return err
			}
		}
	}
	l.awaited = 0
	return nil
}

func (l *steppedLog) commitRunnable() bool {
	if l.awaited != 0 {
		return l.stepped.m.stored.get() >= l.awaited
	}
	return l.stepped.m.backend.Runnable()
}

func (l *steppedLog) commit(ctx context.Context) error {
	l.committing = true
	defer func() { l.committing = false }()
	if err := l.stepped.m.backend.Step(ctx); !errors.Is(err, errLogBehind) {
		return err
	}
	return nil
}

// DatabaseIndex returns the last entry in the database file.
func (s *Stepped) DatabaseIndex() (index, term uint64) { return s.m.backend.Durable() }

// BackUp takes and discards a snapshot of the database, as for a backup. It returns the snapshot's last entry.
func (s *Stepped) BackUp(ctx context.Context) (index, term uint64, err error) {
	stream, err := s.m.apply.Snapshot(ctx)
	if err != nil {
		return 0, 0, err
	}
	return stream.Index, stream.Term, stream.Close()
}

// SetPersistBatch limits the messages that one TaskPersist takes, like --batch-persist. 0 means no limit.
func (s *Stepped) SetPersistBatch(messages int) { s.m.persistIn.SetBatchMax(messages) }
