package condition

import "slices"

// Kind identifies the subject of a condition, for scripts and alerts. A released kind keeps its name.
type Kind string

// The kinds.
const (
	PeerURL         Kind = "peer-url"
	NoLeader        Kind = "no-leader"
	Fenced          Kind = "fenced"
	ChangedValue    Kind = "changed-value"
	Repairing       Kind = "repairing"
	Unreachable     Kind = "unreachable"
	Alarm           Kind = "alarm"
	Mismatch        Kind = "mismatch"
	Stalled         Kind = "stalled"
	NoTolerance     Kind = "no-failure-tolerated"
	Volume          Kind = "volume"
	Behind          Kind = "behind"
	Quota           Kind = "quota"
	EarlyCompaction Kind = "early-compaction"
	PrefixQuota     Kind = "prefix-quota"
	Backup          Kind = "backup"
	Archive         Kind = "archive"
	Unrestorable    Kind = "unrestorable"
	Scrub           Kind = "scrub"
	Defrag          Kind = "defrag"
	Credential      Kind = "credential"
	Lockout         Kind = "lockout"
	Setting         Kind = "setting"
	SettingsDiffer  Kind = "settings-differ"
	Rejecting       Kind = "rejecting"
	Watchers        Kind = "watchers"
	Telemetry       Kind = "telemetry"
	FullMailbox     Kind = "full-mailbox"
	Slow            Kind = "slow"
	Saturated       Kind = "saturated"
	Connections     Kind = "connections"
	Undelivered     Kind = "undelivered"
	Leases          Kind = "leases"
	View            Kind = "view"
	Link            Kind = "link"
	OtherCluster    Kind = "other-cluster"
	Endpoint        Kind = "endpoint"
	PeerCertificate Kind = "peer-certificate"
	AuditLog        Kind = "audit-log"
	Joining         Kind = "joining"
	Unlisted        Kind = "unlisted"
	Clock           Kind = "clock"
	Restarts        Kind = "restarts"
	Elections       Kind = "elections"
	Notice          Kind = "notice"
)

// Spec declares a kind.
type Spec struct {
	Kind    Kind
	Runbook string // the anchor in docs/runbooks.md, unless a condition names another
	// Alerts names the kind's own rules in deploy/alerts.yaml, separated by spaces. A kind needs none: SluiceWarning and
	// SluiceProblem fire for every condition that lasts and that no rule of its own has noticed.
	Alerts string
	// Compared says that the condition comes from comparing members or endpoints, so that no member's gauge has it.
	Compared bool
	Meaning  string // for the manual
}

// table is in the order in which conditions of one level are shown: causes come before their symptoms.
var table = []Spec{
	{
		Kind: OtherCluster, Runbook: "an-endpoint-fails-or-belongs-to-another-cluster",
		Meaning: "A member of `--initial-cluster`, or an endpoint of `sluice status`, is in another cluster.",
	},
	{
		Kind: PeerURL, Runbook: "a-peer-url-matches-no-listener", Alerts: "SluicePeerURLMismatch",
		Meaning: "A member listens at none of its stored peer URLs.",
	},
	{
		Kind: NoLeader, Runbook: "there-is-no-leader", Alerts: "SluiceNoLeader",
		Meaning: "The responding member knows no leader.",
	},
	{
		Kind: Fenced, Runbook: "a-member-is-fenced", Alerts: "SluiceMemberFenced",
		Meaning: "A member's data cannot be trusted.",
	},
	{
		Kind: ChangedValue, Runbook: "a-value-has-changed",
		Meaning: "A stored value no longer matches its checksum.",
	},
	{
		Kind: Repairing, Runbook: "a-repair-is-stuck", Alerts: "SluiceRepairStuck",
		Meaning: "A member is replacing its database.",
	},
	{
		Kind: Joining, Runbook: "a-member-waits-to-join",
		Meaning: "A new member waits to found a cluster, to join one or to vote.",
	},
	{
		Kind: Unlisted, Runbook: "a-voter-is-not-listed",
		Meaning: "With `auto`, `--initial-cluster` lacks a voter that is down, or half of the voters.",
	},
	{
		Kind: Unreachable, Runbook: "a-member-is-down", Alerts: "SluiceMemberDown SluicePeerUnreachable",
		Meaning: "A member does not respond.",
	},
	{
		Kind: Link, Runbook: "two-members-are-not-connected",
		Meaning: "Two live members are not connected to each other.",
	},
	{
		Kind: Endpoint, Runbook: "an-endpoint-fails-or-belongs-to-another-cluster", Compared: true,
		Meaning: "An endpoint of `sluice status` fails.",
	},
	{
		Kind: Alarm, Runbook: "nospace", Alerts: "SluiceNoSpaceAlarm SluiceCorruptAlarm",
		Meaning: "NOSPACE or CORRUPT is raised.",
	},
	{
		Kind: Mismatch, Runbook: "a-mismatch-without-a-majority", Alerts: "SluiceScrubMismatch",
		Meaning: "The members' data differs.",
	},
	{
		Kind: Stalled, Runbook: "a-disk-is-slow",
		Meaning: "A member's disk does not respond, or writes do not commit.",
	},
	{
		Kind: NoTolerance, Runbook: "no-failure-tolerated", Alerts: "SluiceNoFailureTolerated",
		Meaning: "One more failure would lose the quorum. Standbys do not count.",
	},
	{
		Kind: Restarts, Runbook: "a-member-keeps-restarting", Alerts: "SluiceMemberRestarting",
		Meaning: "A member has crashed three times within 30 minutes.",
	},
	{
		Kind: Elections, Runbook: "the-leader-keeps-changing", Alerts: "SluiceLeaderUnstable",
		Meaning: "The leader was lost three times within 30 minutes.",
	},
	{
		Kind: Volume, Runbook: "a-volume-is-nearly-full", Alerts: "SluiceVolumeLow",
		Meaning: "A volume is down to its reserve.",
	},
	{
		Kind: Behind, Runbook: "a-member-is-behind", Compared: true, Alerts: "SluiceMemberBehind",
		Meaning: "A member is ten seconds behind the leader.",
	},
	{
		Kind: Quota, Runbook: "nospace", Alerts: "SluiceQuotaNearlyFull",
		Meaning: "A database is at 80 % of its quota, or at 50 % and due to reach it within an hour.",
	},
	{
		Kind: EarlyCompaction, Runbook: "history-is-compacted-early", Alerts: "SluiceCompactingEarly",
		Meaning: "History was compacted early within 15 minutes.",
	},
	{
		Kind: PrefixQuota, Runbook: "a-prefix-quota-is-full",
		Alerts:  "SluicePrefixQuotaNearlyFull SluicePrefixQuotaExceeded",
		Meaning: "A prefix is at 80 % of its quota, or a write has exceeded it within a minute.",
	},
	{
		Kind: Backup, Runbook: "backups-are-failing", Alerts: "SluiceBackupOverdue SluiceBackupFailing",
		Meaning: "Three attempts in a row have failed, none has succeeded in two intervals plus 15 minutes, or the last " +
			"backup has been deleted.",
	},
	{
		Kind: Archive, Runbook: "the-archive-needs-attention",
		Alerts:  "SluiceArchiveBehind SluiceArchiveProblem SluiceArchiveBaseOld SluiceArchiveGap",
		Meaning: "It has been behind or failing for a minute, got a gap within the hour, or has an old base.",
	},
	{
		Kind: Unrestorable, Runbook: "the-cluster-would-not-come-back",
		Meaning: "After a total loss, `--initial-restore` would restore other data, or wait.",
	},
	{
		Kind: Scrub, Runbook: "scrubs-are-overdue", Alerts: "SluiceScrubOverdue",
		Meaning: "No clean scrub in the time of three passes plus 75 minutes.",
	},
	{
		Kind: Defrag, Runbook: "a-volume-is-nearly-full", Alerts: "SluiceDefragPostponed",
		Meaning: "A volume lacks room for `--auto-defrag`.",
	},
	{Kind: Clock, Runbook: "a-clock-is-wrong", Meaning: "A member's clock is over three seconds off most others'."},
	{
		Kind: PeerCertificate, Runbook: "peers-would-reject-a-certificate",
		Meaning: "A member's peer certificate does not verify against its peer CA, or lacks its host.",
	},
	{
		Kind: Credential, Runbook: "a-certificate-expires-or-does-not-load",
		Alerts:  "SluiceCredentialExpiring SluiceCredentialReloadFailing",
		Meaning: "A certificate or key file does not load, or has under 14 days and under a fifth of its lifetime left.",
	},
	{
		Kind: Lockout, Runbook: "new-clients-cannot-connect", Alerts: "SluiceClientsLockedOut",
		Meaning: "Certificates keep some clients from connecting, or clients have stayed connected through a CA rotation.",
	},
	{
		Kind: Setting, Runbook: "a-setting-is-ignored", Alerts: "SluiceSettingIgnored",
		Meaning: "A member ignores a setting, or still has `--force-new-cluster`.",
	},
	{
		Kind: SettingsDiffer, Runbook: "settings-differ-between-members", Compared: true,
		Alerts:  "SluiceSettingsDiffer",
		Meaning: "The members differ in a setting that must agree.",
	},
	{
		Kind: Connections, Runbook: "connections-are-near-the-limit", Alerts: "SluiceConnectionsNearLimit",
		Meaning: "A listener has over 90 % of the connections that it accepts.",
	},
	{
		Kind: Undelivered, Runbook: "responses-do-not-reach-a-client",
		Meaning: "A client's host has acknowledged none of a member's responses for four seconds.",
	},
	{
		Kind: Rejecting, Runbook: "requests-are-rejected", Alerts: "SluiceRequestsRefused",
		Meaning: "A member rejects requests under overload.",
	},
	{
		Kind: Watchers, Runbook: "watchers-are-behind", Alerts: "SluiceWatchersBehind",
		Meaning: "A watcher is 10,000 revisions behind.",
	},
	{
		Kind: Leases, Runbook: "leases-expire-late", Alerts: "SluiceLeasesOverdue",
		Meaning: "Over 1,000 expired leases wait to be revoked.",
	},
	{
		Kind: View, Runbook: "a-read-view-is-held", Alerts: "SluiceViewHeld",
		Meaning: "A reader has held its view for five minutes.",
	},
	{Kind: AuditLog, Runbook: "audit-lines-are-lost", Meaning: "The audit log fails, or has just lost lines."},
	{
		Kind: Telemetry, Runbook: "log-lines-or-spans-are-dropped", Alerts: "SluiceBlind",
		Meaning: "Spans or log lines were lost within a minute.",
	},
	{
		Kind: FullMailbox, Runbook: "requests-are-slow", Alerts: "SluiceMailboxFull",
		Meaning: "A mailbox of more than 16 places is 90 % full.",
	},
	{
		Kind: Slow, Runbook: "requests-are-slow", Alerts: "SluiceFsyncSlow SluiceQuorumSlow SluiceApplySlow",
		Meaning: "WAL syncs take 50 ms on average, a batch has taken 131 ms, a message has waited 250 ms, or many " +
			"calls keep failing or taking 500 ms.",
	},
	{
		Kind: Saturated, Runbook: "requests-are-slow",
		Alerts:  "SluiceStageBusy SluiceGateClosed SluiceSendersWait SluiceAppendsDropped",
		Meaning: "A stage, gate or mailbox has been at its limit for minutes.",
	},
	{
		Kind: Notice, Runbook: "there-is-a-notice", Alerts: "SluiceNotice",
		Meaning: "The cluster was founded, restored or forced, or a member was replaced.",
	},
}

// Kinds returns the table of kinds.
func Kinds() []Spec { return slices.Clone(table) }

// rank is the kind's position in the table. An unknown kind comes after all others.
func (k Kind) rank() int {
	if i := slices.IndexFunc(table, func(s Spec) bool { return s.Kind == k }); i >= 0 {
		return i
	}
	return len(table)
}
