package mailboxes

const (
	fixed     = "has a fixed size, because "
	wakeUp    = fixed + "it holds only a wake-up signal"
	oneReread = fixed + "one read of old log entries runs at a time"
)

var table = []Spec{
	{Name: "propose", Stage: "propose", Capacity: "mailbox-propose", Bytes: "mailbox-propose-bytes", Delays: QueueSpans},
	{Name: "propose-system", Stage: "propose", Capacity: "mailbox-system", Bytes: "mailbox-system-bytes",
		Delays: QueueSpans},
	{Name: "propose-events", Stage: "propose", Reason: wakeUp},
	{Name: "propose-reads", Stage: "propose", Reason: wakeUp},
	{Name: "propose-callers", Stage: "propose",
		Reason: fixed + "it carries only notices about requests that mailbox-propose has admitted"},
	{Name: "propose-results", Stage: "propose", Reason: fixed + "it has room for the result of every pending request"},
	{Name: "propose-out", Stage: "propose",
		Reason: fixed + "it hands over one batch at a time, which batch-propose limits"},

	{Name: "replicate-intake", Stage: "replicate", Capacity: "mailbox-replicate", FixedBytes: true,
		Batch: "batch-replicate", Delays: ReplicateSpans, BatchDelays: ReplicateSpans},
	{Name: "replicate-peers", Stage: "replicate", Capacity: "mailbox-replicate", FixedBytes: true,
		Delays: []string{"forward", "quorum"}},
	{Name: "replicate-acks", Stage: "replicate", Follows: []string{"mailbox-persist", "mailbox-apply"},
		Reason: "is sized by mailbox-persist and mailbox-apply, so that it has room for every acknowledgement"},
	{Name: "replicate-ticks", Stage: "replicate", Reason: wakeUp},
	{Name: "replicate-reread", Stage: "replicate", Reason: oneReread},

	{Name: "persist", Stage: "persist", Capacity: "mailbox-persist", Credits: true, Batch: "batch-persist",
		Delays: PersistSpans, BatchDelays: PersistSpans},
	// A long read does not mean that persist is stuck.
	{Name: "reader", Stage: NoStage, Loop: "persist-reader", Reason: oneReread},

	{Name: "apply", Stage: "apply", Capacity: "mailbox-apply", Credits: true, Batch: "batch-apply",
		Delays: []string{"commit"}, BatchDelays: ApplySpans}, // while apply works, its full mailbox is only a symptom
	{Name: "apply-work", Stage: "apply", Background: true,
		Reason: fixed + "it holds only background work for the apply stage"},
	{Name: "apply-compactor", Stage: "apply", Loop: "apply-compactor", Background: true,
		Reason: fixed + "one compaction runs at a time"},
	{Name: "apply-flusher", Stage: "apply", Loop: "apply-flusher", Background: true,
		Reason: fixed + "it holds only requests that wait for a database commit"},
	{Name: "apply-recaller", Stage: "apply", Loop: "apply-recaller", Background: true,
		Reason: fixed + "it holds only background reads from the database"},

	{Name: "watch", Stage: "watch", Capacity: "mailbox-watch", Bytes: "mailbox-watch-bytes", Batch: "batch-watch",
		Delays: ApplySpans},

	{Name: "expire", Stage: "expire", Capacity: "mailbox-expire", Batch: "batch-expire",
		Delays: []string{"commit", "apply", "catchup", "expire-wait"}, BatchDelays: []string{"expire-wait"}},
	{Name: "revoker", Stage: "expire", Loop: "revoker", Capacity: "mailbox-expire"},

	{Name: "backend", Stage: "backend", Capacity: "mailbox-backend", Batch: "batch-backend", Delays: ApplySpans},
	{Name: "backend-sealed", Stage: "backend", Background: true,
		Reason: fixed + "each message is a whole write buffer, which backend-batch-limit limits"},

	{Name: "peer-ID-control", Stage: "peer", Loop: "network", Capacity: "mailbox-peer-control"},
	{Name: "peer-ID-log", Stage: "peer", Loop: "network", Capacity: "mailbox-peer-log"},
	{Name: "peer-ID-snapshot", Stage: "peer", Loop: "network", Background: true,
		Reason: fixed + "a peer receives one snapshot at a time"},

	{Name: "archive", Stage: NoStage, Loop: "archive", Reason: fixed + "no request waits for it"},

	// The daemon runs these receivers, outside the member's wiring.
	{Name: "tracer", Stage: NoStage, Reason: fixed + "no request waits for it: when it is full, traces are dropped"},
	{Name: "exporter", Stage: NoStage,
		Reason: "is sized by trace-span-queue; set --trace-span-queue and restart the member"},
}
