package rules

import (
	"fmt"

	"sluice/internal/cause"
	"sluice/internal/gates"
	"sluice/internal/pacer"
)

const (
	moreMemory = "Give that member more memory and restart it."
	moreCores  = "No setting will help: add cores, or "
)

// requestGates hold requests, and have no value to recommend.
var requestGates = []struct {
	name            string
	bottleneck      string
	setting, remedy string
}{
	{gates.VolumeReserve, cause.Disk, "", "Its volume is nearly full: free space, or compact and defragment."},
	{gates.PrefixQuota, cause.Setting, "admission-shares",
		"A prefix is close to its quota: delete keys, or relax the rule."},
	{gates.NotReady, cause.Leader, "", "No setting will help: the member was still joining the cluster."},
	{gates.PasswordSlots, cause.CPU, "", moreCores + "let clients reuse their tokens."},
	{gates.Decompression, cause.CPU, "", moreCores + "turn off compression in the clients."},
	{gates.WriteResponses, cause.Setting, "memory-limit", moreMemory},
	{gates.RunningWrites, cause.Setting, "memory-limit", moreMemory},
	{gates.Uploads, cause.Setting, gates.Uploads, "Raise that setting if the member has memory to spare."},
}

// notedGates are only evidence. They close by design, or because of a limit that another rule finds.
var notedGates = []string{
	"pending-requests", "membership-change", "membership-sync", "replicate-intake-bytes", "replicate-peers-bytes",
	"follower-window", "batch-persist-linger", "mailbox-backend", "batch-backend", "raft-unsynced-bytes", pacer.Gate,
	gates.SealedBuffers, gates.ReadLimit,
}

// admitted returns the cluster without the time that requests queue in the transport. That queue grows behind any
// bottleneck, and would make each look insignificant.
func (c *cluster) admitted() *cluster {
	const shareMax = 0.95 // the waits include those of unfinished requests
	queued := min(c.total(gates.RunningWrites).Wait+c.total(gates.Uploads).Wait, shareMax*c.writes.Seconds)
	rest := *c
	rest.requests.Seconds -= queued
	rest.writes.Seconds -= queued
	return &rest
}

// requestGate reports the first of requestGates at which requests wait significantly.
func (c *cluster) requestGate() *diagnosis {
	for _, g := range requestGates {
		if m, share := c.share(limit{setting: g.name}); share >= significant {
			return &diagnosis{
				kind: g.bottleneck, setting: g.setting, members: []string{m.Name},
				fact: stating("the gate %s on %s is the bottleneck", g.name, m.Name), cure: g.remedy,
			}
		}
	}
	return nil
}

// gateNotes describes the significant waits at gates other than the recommended one, whatever the bottleneck is.
func (c *cluster) gateNotes(recommended string) (notes []string) {
	for _, l := range limits {
		if _, share := c.share(l); l.unit == requests && share >= 2*significant && l.setting != recommended {
			notes = append(notes, fmt.Sprintf("Requests queue at the gate %s for %s of their time.", l.setting, percent(share)))
		}
	}
	for _, g := range requestGates {
		if _, share := c.share(limit{setting: g.name}); share >= significant {
			notes = append(notes, fmt.Sprintf("Waiting at the gate %s takes %s of the request time.", g.name, percent(share)))
		}
	}
	for _, r := range gates.Refusals {
		if n := c.total(r.Gate).Refused; n > 0 && (recommended == "" || r.Setting != recommended) {
			notes = append(notes, fmt.Sprintf("Requests rejected at the gate %s: %.0f.", r.Gate, n))
		}
	}
	for _, name := range notedGates {
		if m, share := c.share(limit{setting: name, unit: senders}); share >= 2*significant {
			notes = append(notes, fmt.Sprintf("On %s, work waits at the gate %s %s of the time.", m.Name, name, percent(share)))
		}
	}
	return notes
}
