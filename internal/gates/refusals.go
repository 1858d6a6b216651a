package gates

// Refusal describes a gate that rejects requests. The status, the advice and the alert all follow this table.
type Refusal struct {
	Gate string
	// Setting is what lets more requests through, or empty if no value does.
	Setting string
	// Intended says that an operator's rule, or the request itself, asks for the refusal. It is no fault of the member.
	Intended bool
	// Reported says that the cause has a finding of its own.
	Reported bool
}

// Refusals has every such gate. It is read-only.
var Refusals = []Refusal{
	{Gate: "waiting-max", Setting: "waiting-max"},
	{Gate: Uploads, Setting: Uploads},
	{Gate: "commit-apply-gap", Setting: "commit-apply-gap"},
	{Gate: "raft-uncommitted-bytes"},
	{Gate: "answer-bytes", Setting: "memory-limit"},
	{Gate: "quota-backend-bytes", Reported: true},
	{Gate: VolumeReserve, Reported: true},
	{Gate: "max-request-bytes", Intended: true},
	{Gate: "share-requests-per-second", Setting: "admission-shares", Intended: true},
	{Gate: "share-bytes-per-second", Setting: "admission-shares", Intended: true},
	{Gate: "share-waiting-max", Setting: "admission-shares", Intended: true},
	{Gate: "share-keys-max", Setting: "admission-shares", Intended: true},
	{Gate: "share-bytes-max", Setting: "admission-shares", Intended: true},
}
