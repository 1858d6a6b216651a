package replicate

import (
	"context"

	"sluice/mailbox"
)

// Room is how much may be under way from here: what can be changed while the stage runs.
type Room struct {
	PersistCredits int   // as in Settings, at least 1
	ApplyCredits   int   // at least 1
	BacklogBytes   int64 // at least 1
}

// Resize hands over new limits. The edges to persist and apply have room for the new credits before it is called; room
// for the old ones stays needed, since what is out above the new credits comes back in its own time. It waits while
// the intake is full. One goroutine at a time calls it.
func (s *Stage) Resize(ctx context.Context, r Room) error {
	s.acks.SetCapacity(max(s.acks.Stats().Capacity, r.PersistCredits+r.ApplyCredits+ackExtra))
	return s.intake.Sender(mailbox.Wait).Send(ctx, intake{room: &r})
}

// resize changes the limits. Credits that are out above a lower limit are missing until they have come back.
func (c *core) resize(r Room) {
	c.credits.persist += r.PersistCredits - c.set.PersistCredits
	c.credits.apply += r.ApplyCredits - c.set.ApplyCredits
	c.set.PersistCredits, c.set.ApplyCredits, c.set.BacklogBytes = r.PersistCredits, r.ApplyCredits, r.BacklogBytes
}

// SetUnsyncedBytesMax changes Settings.UnsyncedBytesMax. Entries that the old value has let through are still applied.
// It waits while the intake is full.
func (s *Stage) SetUnsyncedBytesMax(ctx context.Context, bytes int64) error {
	return s.intake.Sender(mailbox.Wait).Send(ctx, intake{unsynced: &bytes})
}
