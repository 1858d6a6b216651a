// Package cause names the reasons why requests are slow. The advice, the verdicts and the traces share these names.
package cause

import (
	"sluice/internal/gates"
	"sluice/internal/pacer"
)

// The causes.
const (
	Disk     = "disk"
	Job      = "job" // a background job keeps the disk busy
	CPU      = "cpu"
	Pause    = "pause" // a member did not run
	Network  = "network"
	Setting  = "setting" // requests wait at a limit
	Flood    = "flood"   // one client's writes crowd out the others
	Watchers = "watchers"
	Leader   = "leader" // there is none, or it is changing
	Unknown  = "unknown"
)

// The advice also gives these answers.
const (
	Clients  = "clients"  // the cluster could serve more than it is asked for
	Idle     = "idle"     // there is too little load to judge
	Alarm    = "alarm"    // an alarm rejects requests
	Capacity = "capacity" // a database or volume is nearly full
)

// OfVerdict is like Of for a verdict about a member, which may be empty. The verdict consensus is a wait for a leader
// if it is about no member. Otherwise, that member has lost the request's timestamps.
func OfVerdict(verdict, member string) string {
	if verdict == "consensus" && member == "" {
		return Leader
	}
	return Of(verdict)
}

// Of returns the cause behind a verdict, which names a step of a request or the reason why a step was slow.
func Of(verdict string) string {
	switch verdict {
	case "fsync", "write", gates.VolumeReserve:
		return Disk
	case CPU, "throttled", "gc", "password", "read", "apply", gates.Decompression:
		return CPU
	case "leader", "follower":
		return Pause
	case Network, Flood, Watchers:
		return verdict
	case gates.NotReady:
		return Leader
	case "queue", "propose", "persist", "admission":
		return Setting
	}
	switch {
	case pacer.Kind(verdict).Known():
		return Job
	case gates.Table[verdict].Step:
		return Setting
	}
	return Unknown
}
