package process

import (
	"sync/atomic"
	"time"
)

// ControlSyncs returns a function that sets a delay for every fsync and fdatasync of the daemon. It applies from the
// daemon's next start on, which fails with ErrCannotDelay if the kernel cannot do it.
//
// Unlike with DelaySyncs, the delay can change at any time. Unlike with StallSyncs, it lasts across restarts and other
// system calls cost nothing.
func (d *Daemon) ControlSyncs() (setDelay func(time.Duration)) {
	delay := new(atomic.Int64)
	d.HoldSyncs(func(string) { time.Sleep(time.Duration(delay.Load())) })
	return func(to time.Duration) { delay.Store(int64(to)) }
}

// HoldSyncs is like ControlSyncs, but each sync waits for a call of hold. file is a symbolic link to the synced file.
func (d *Daemon) HoldSyncs(hold func(file string)) { d.holdSync = hold }
