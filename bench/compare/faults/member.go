package faults

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/compare/faults/network"
	"sluice/bench/launch/machine"
	"sluice/bench/process"
)

const (
	// runawayBytes is the anonymous memory above which a member is killed, to protect the machine.
	runawayBytes = 1 << 30
	// healthySync is how long a sync takes without a fault.
	healthySync = time.Millisecond
)

// member is a daemon with its faults and its use of resources. One goroutine starts, signals and stops it.
type member struct {
	*process.Daemon
	host   network.Host
	id     uint64
	admin  *clientv3.Client // is not part of the load
	cgroup machine.Cgroup   // empty without a CPU limit

	bytesMax int64 // of anonymous memory; sample kills the process above it

	syncDelay atomic.Int64 // in addition to healthySync
	stalled   atomic.Bool
	removed   atomic.Bool

	mu       sync.Mutex // guards the start of the process and the fields below
	down     bool       // on purpose
	crash    string     // why the process ended, unless that was on purpose
	stops    []time.Duration
	peak     int64
	cpu      time.Duration // of the current process
	endedCPU time.Duration // of the earlier ones
}

func (m *member) holdSync(string) {
	time.Sleep(healthySync + time.Duration(m.syncDelay.Load()))
	for m.stalled.Load() {
		time.Sleep(10 * time.Millisecond)
	}
}

func (m *member) start() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.endedCPU, m.cpu = m.endedCPU+m.cpu, 0
	err := m.Spawn()
	m.down = err != nil
	return err
}

func (m *member) expectExit() {
	m.sample()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.down = true
}

func (m *member) kill() {
	m.expectExit()
	m.Kill()
}

// stop ends the process with SIGTERM, and records how long that takes.
func (m *member) stop() error {
	m.expectExit()
	start := time.Now()
	err := m.Stop()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stops = append(m.stops, time.Since(start))
	return err
}

// sample records the member's memory and CPU time, notices a crash, and kills a runaway process.
func (m *member) sample() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.down || m.crash != "" {
		return
	}
	if m.HasExited() {
		if !m.removed.Load() {
			m.crash = fmt.Sprintf("%s exited (%v)", m.Name, m.State())
		}
		return
	}
	// Both reads fail and return zero if the process has just ended.
	memory, _ := process.ReadMemory(m.PID())
	cpu, _ := process.CPUTime(m.PID())
	m.peak, m.cpu = max(m.peak, memory.Anonymous), max(m.cpu, cpu)
	if memory.Anonymous > m.bytesMax {
		m.crash = fmt.Sprintf("%s was killed at %d MiB, to protect the machine", m.Name, memory.Anonymous>>20)
		m.Kill()
	}
}

// gone reports whether the member has left the run for good.
func (m *member) gone() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.crash != "" || m.removed.Load()
}
