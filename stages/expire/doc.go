// Package expire decides when leases run out.
//
//   - Owns: the expiry time of every lease; whether this member leads; the pending renewals.
//   - Receives: lease changes and Leading from apply; renewals and queries from the lease RPCs; the results of read
//     barriers from its own confirmer; a new revocation rate; Tick.
//   - Emits: lease IDs to revoke and checkpoints of remaining TTLs, to propose's system lane; TTL responses.
//   - Invariants: no lease is revoked before its TTL has passed since its last renewal, by this member's monotonic
//     clock less pauses of the process (core_clock.go). A lease stays due until Revoked comes back. While replicate's
//     last tick is stale, no renewal is acknowledged, nothing is revoked and no TTL is reported until a read barrier
//     confirms the leadership. Once a lease is due, its renewals wait for its end. A renewal gets its response only
//     when no earlier checkpoint can end the lease within its TTL. A change of leader lengthens leases. Neither it nor
//     a renewal shortens one, because the previous leader, which may not know of the change yet, has renewed them too.
//   - When full: senders wait; the stage itself never waits. A revocation that its receiver refuses stays due, and is
//     sent again at the next Tick. One that does not come back is sent again after the request timeout.
//   - Restart: holds nothing durable; rebuilt from the lease list that apply sends first.
//
// While the tick is stale, renewals are queued inside the stage, and one read barrier of the confirmer serves them all.
// If it fails, they fail with ErrNotPrimary.
//
// After a change of leader, expiries are spread so that no second has more than three quarters of the revocation rate.
//
// By default, long leases get checkpoints that etcd ignores (core_checkpoint.go).
//
// Rule: design.md section 5; contract/client-api.md section 8.
package expire
