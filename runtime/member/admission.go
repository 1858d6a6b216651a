package member

import "sluice/runtime/workers/system"

// buildAdmission builds the chain behind Member.Propose. A write passes these steps, which are built last to first:
//
//  1. Member.Propose refuses a compaction on a fenced member, and changes of keys and leases in a second cluster.
//  2. system.Timed measures the request for etcd_server_request_duration_seconds.
//  3. Prefixes may wait, or refuse a write that would exceed a prefix quota. It exempts a write without
//     permission from all rules for prefixes.
//  4. space.Guard may wait, or refuse a write for which the volumes have no room.
//  5. The propose stage applies the limits on size and backlog, and passes the write to replicate.
func (m *Member) buildAdmission() {
	m.space = newSpaceGuard(m, m.propose)
	m.prefixes = noPrefixes{m.space}
	if m.cfg.Prefixes != nil {
		m.prefixes = m.cfg.Prefixes(m, m.env, m.space)
	}
	m.timed = system.NewTimed(m.prefixes, m.cfg.Metrics.RequestDuration)
}
