// Package iolock has the mutex for code that holds it while it waits for a disk, a peer or a client.
//
// testing/synctest does not advance its clock while a goroutine waits for a sync.Mutex. A holder that waits for
// simulated I/O would therefore stop the simulation for good. The clock does advance while one waits for a channel.
package iolock

import "sync"

// Mutex is like sync.Mutex, and goes to its waiters in the order of their arrival. Its zero value is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

// Lock waits until m is unlocked, and locks it.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock unlocks m.
func (m *Mutex) Unlock() { <-m.held }
