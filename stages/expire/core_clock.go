package expire

// gapMax is the most that the time between two steps of the stage counts against a lease. It is not zero, so leases
// still expire on a member that is paused again and again.
const gapMax = second / 2

// leaseClock is the monotonic clock without the pauses of the process, in which nobody could renew a lease. Ticks keep
// the stage running, so a longer gap than gapMax is a pause.
//
// Only the lifetime of leases follows this clock. Other members and request timeouts go on during a pause.
type leaseClock struct {
	last   int64 // the monotonic time of the last step
	paused int64 // the total that was left out
}

// advance returns the lease clock's time for a step at the given monotonic time.
func (c *leaseClock) advance(monotonic int64) int64 {
	c.paused += max(monotonic-c.last-gapMax, 0)
	c.last = monotonic
	return monotonic - c.paused
}

// monotonic converts a time of the lease clock. It is exact for times since the last pause.
func (c *leaseClock) monotonic(t int64) int64 { return t + c.paused }
