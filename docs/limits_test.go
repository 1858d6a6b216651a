package docs

import (
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// limitTests maps the first cell of every row in the tables of limits to the tests that together check it below and
// above the limit. A test is written as its directory, a dot, and its name without "Test".
var limitTests = map[string][]string{
	// limits.md
	"Size of a write": {"stages/propose.Gates"},
	"Size of any gRPC request": {
		"server/rpc.SizeLimits", "tests/conformance.ParityLimits",
	},
	"Size of a JSON request": {"server/web.MessageLimit"},
	"Size of a response": {
		"server/rpc.ResponseOfUpTo2GiBIsSent", "stages/apply/mvcc.ReadTxnAnswerLimit",
	},
	"Operations in a transaction": {
		"server/rpc.TransactionHoldsAtMost128Operations", "server/rpc.ManyOperations",
	},
	"Database size": {"tests/conformance.BC15"},
	"Lease TTL":     {"stages/apply/lease.GrantRules"},
	"Lease expiries": {
		"stages/expire.LeaseLivesItsTTL", "stages/expire.MassExpiryIsPaced",
	},
	"User or role name":        {"server/rpc.NameLimit", "stages/apply/auth.NameLimit"},
	"Learners":                 {"stages/apply/members.Learners"},
	"Revision after a restore": {"runtime/offline/restore.BumpIsLimited"},
	"Configuration file or root password file": {
		"internal/durable/smallfile.FileIsReadUpToItsLimit", "tests/operations.EndlessFilesAreRefusedByName",
	},
	"Incident history":              {"server/diagnosis/incidents.WeekOfLoadFitsAndMoreStaysWithin16MiB"},
	"Age of a query of the history": {"server/diagnosis/incidents.QueryBeyondItsLimitsIsRefused"},
	"Events":                        {"internal/event.FullLogKeepsTheRareEvents"},
	"Repeats of an event":           {"internal/event.RepeatsAreCombinedAndKeepTheLargest"},
	"Undo command of an event":      {"runtime/acts.DeletionHasACommandOnlyIfItIsExact"},
	"Unapplied requests whose clients a member remembers": {
		"runtime/acts.ProposalsThatAreNeverAppliedAreForgotten",
	},
	"Looks of the history at trouble":     {"server/diagnosis/incidents.LooksAtTroubleHaveABudget"},
	"Rows of `sluice top`":                {"internal/loads.HeaviestAreFoundAmongManyInBoundedMemory"},
	"Leases whose clients a member knows": {"internal/loads.LeaseCountsOnceForItsLatestClient"},
	"Nesting in a configuration file":     {"server/config.NestingIsLimited"},
	"Certificates, keys, CA bundles, revocation lists, age identities, AWS profiles and tokens, benchmark results": {
		"internal/durable/smallfile.FileIsReadUpToItsLimit", "tests/operations.EndlessFilesAreRefusedByName",
		"runtime/offline/archive/store.FilesThatTheLibraryReadsAreLimited",
	},
	"Saved settings, and Sluice's other small files in the data and backup directories": {
		"internal/durable/smallfile.FileIsReadUpToItsLimit", "tests/rules.ShippedCodeReadsNoFileWithoutALimit",
	},
	"A recording of traffic, once unpacked": {
		"bench/load/recording.FullFileEndsTheRecording", "bench/load/recording.BadFilesAreRefusedWithTheirCause",
	},
	"An object of the archive": {"runtime/offline/archive/store.OversizedObjectIsRefused"},
	"A compressed backup, once unpacked": {
		"runtime/offline/restore.UnpackingStopsAtTheStatedSize",
		"runtime/offline/restore.OnlyTheStartOfAnotherFileIsWritten",
	},
	"Queued client writes": {"stages/propose.WritesWaitInFrontOfAFullLane"},
	"Queued lease revocations, membership, alarm and auth requests": {
		"stages/propose.WritesWaitInFrontOfAFullLane",
	},
	"In-flight proposals of a member": {
		"stages/propose.WritesWaitAtTheInFlightLimit", "stages/propose.SingleClientWaitsAtTheUncommittedLimit",
		"stages/propose.TwoWritersOfLargeValuesFillALongLink",
	},
	"Entries committed but not applied": {"stages/propose.Gates"},
	"Pending writes":                    {"stages/propose.Gates", "stages/propose.WaitingBytes"},
	"Live keys and bytes under a prefix": {
		"tests/operations.PrefixQuotaStopsAFloodWithinItsBound",
	},
	"Rules for users and prefixes": {"runtime/shares.AtMost64Rules"},
	"How far a follower can lag": {
		"stages/replicate.FollowerNeedsASnapshotOnlyBeyondTheCatchUpEntries", "stages/replicate.PastIsBounded",
		"stages/replicate.ReturningMemberGetsTheLogWhileThatIsKeptAndCheaper",
		"runtime/workers/space.LogForOtherMembersLeavesTheReserveAndRoomForACopy",
	},
	"Unsent responses of a watch stream": {
		"stages/watch.StreamQueuesResponsesUpToItsLimits", "stages/watch.SlowStreamDelaysOnlyItself",
	},
	"Unsent responses of a watch stream in the gRPC proxy": {
		"server/proxy.PausedClientCostsNoTrafficAndMissesNothing",
	},
	"Unwritten log lines": {"server/logging.BlockedOutput"},
	"Spans":               {"tracing.Drops", "tracing/otlp.CollectorDown"},
	"Client connections": {
		"server/internal/daemon/connlimit.ListenersShareALimit",
		"tests/conformance.IdleConnectionsLeaveDescriptorsForStorage",
	},
	"Peer connections": {
		"server/internal/daemon/connlimit.ListenersShareALimit",
		"tests/conformance.IdleConnectionsLeaveDescriptorsForStorage",
	},
	"Lease calls from a follower to the leader": {
		"runtime.LeasesSurviveAChangeOfLeaderOnFewConnections",
		"runtime.LeaseQueriesAndUnknownLeasesDoNotHoldUpRenewals",
	},
	"Connections to the metrics URLs": {
		"server/internal/daemon/connlimit.ListenersShareALimit",
	},
	"Streams per connection":        {"server/rpc.StreamLimit"},
	"Headers of a request":          {"server/h2.HeaderListLimit"},
	"Pings from a plaintext client": {"server/h2.ClientPingsAreLimited"},
	"A write or a linearizable read": {
		"stages/propose.WriteTimesOutAfterSevenSeconds", "stages/propose.ReadsTimeOut",
	},
	"Election": {
		"stages/replicate.FollowerCampaignsAfterOneToTwoElectionTimeouts",
	},
	"A client that reads nothing of a large response": {
		"server/internal/response.UnreadResponseStallsAtItsTimeout",
		"server/rpc.StalledReader",
		"server/web.UnreadJSONResponseIsAbandoned",
		"server/h2.WebWriteDeadline",
	},
	"A client that stops within a large request": {
		"server/h2.StalledUploadIsClosedAfterARefusal",
		"server/h2.UploadIsKeptWhileItsConnectionSendsOrNoRequestIsRefused",
	},
	"A client that does not respond to a ping": {"server/h2.ServerPings"},
	"A new connection that sends nothing":      {"server/rpc.SilentConnectionIsClosedAfter30Seconds"},
	"At a stop: in-flight calls and the delivery of their responses": {
		"server/rpc.Shutdown", "server/embed.CloseDeliversResponsesOverASlowLink",
	},
	"At a stop: a client that takes none of the data in its socket": {
		"server/internal/drain.TimeoutDependsOnWhatIsUnsent",
	},
	"At a stop: a client that has acknowledged all data, sends nothing and does not close": {
		"server/internal/drain.TimeoutDependsOnWhatIsUnsent",
	},
	"At a stop: a client that was just sent data, which a TCP load balancer may still hold": {
		"server/internal/drain.AStopAllowsForTheDataThatABalancerMayHold",
		"server/internal/clientconn.TransitFollowsRecentOutput",
	},
	"An idle HTTP/1.1 connection to a client URL": {
		"server/rpc.IdleHTTPConnectionIsClosedAfterFiveMinutes",
	},
	"A read or write on a peer stream": {
		"stages/replicate/peer.AcceptedConnectionsUseConfiguredTimeouts",
	},
	"Resuming an interrupted snapshot transfer": {
		"stages/replicate/peer.SnapshotResumes", "stages/replicate/peer.SnapshotGivenUp",
	},
	"An unused simple auth token": {"stages/apply/auth.Tokens"},

	// capacity.md
	"`value-cache`": {
		"stages/apply/mvcc.ValuesBeyondTheCacheLimitAreReadFromTheFile",
		"tests/memory.StoreLargerThanTheLimitStaysWithinIt",
	},
	"`read-budget`": {
		"server/internal/response.BudgetIsFIFO", "server/rpc/faults.ReadBudgetBoundsMemory",
	},
	"`watch-window`": {
		"stages/watch.WindowKeepsRecentRevisionsWithinItsLimits",
	},
	"`raft-log`":      {"stages/replicate.LogOfASingleMemberIsShort"},
	"`propose-queue`": {"stages/propose.WritesWaitInFrontOfAFullLane"},
	"`raft-uncommitted`": {
		"stages/propose.BacklogClosesTheLanes",
		"runtime.StalledDiskIsBounded",
	},
	"`system-queue`": {"stages/propose.WritesWaitInFrontOfAFullLane"},
	"`watch-queue`":  {"stages/watch.EventsWaitForRoomInTheMailbox"},
	"`peer-queues`": {
		"stages/replicate/peer.FullLanes",
		"tests/memory.LargestWritesReachEveryMemberUnderTheSmallestLimit",
		"stages/replicate.EntriesHandedToApplyFollowTheQueueSize",
		"stages/replicate.FollowerThatAppliesSlowlyHoldsFewEntries",
	},
	"`database-buffers`": {
		"stages/apply/backend.SealWantedWhileTheWriterIsBehind",
	},
	"`tracing`, if enabled": {
		"tracing.AFillingQueueShedsTheCommonestFirst", "server/internal/memory.TracingTakesItsMemoryFromTheValueCache",
	},
	"`go-heap`": {"server/cli.SoftLimitStaysAboveTheLiveHeap"},
	"A larger response": {
		"tests/memory.ResponseThatCannotFitIsRefusedButWritesTakeEffect",
		"stages/apply/mvcc.OversizedResponseIsRefusedBeforeItIsBuilt",
	},
	"More pending writes (`waiting-max`)": {
		"stages/propose.Gates", "tests/memory.FloodOfWritesIsRefusedWithinTheLimit",
	},
	"More bytes of pending requests (`waiting-bytes-max`)": {
		"stages/propose.WaitingBytes",
		"stages/propose.RequestsWaitingForASlotCountAsPendingBytes",
		"server/h2.FloodOfSmallWritesIsRefusedBeforeOtherClients",
		"server/h2.ServersShareTheRequestBudget",
		"server/h2.RequestCountsUntilItsBufferIsFreed",
		"server/h2.CompressedRequestCountsWithItsFullSize",
		"server/h2.OneConnectionLeavesAQuarterOfTheBudget",
		"tests/memory.FloodOfWritesIsRefusedWithinTheLimit",
	},
}

// otherLimitTests does the same for the limits that are described in prose, or only in the code.
var otherLimitTests = map[string][]string{
	"Automatic removals of dead voters": {
		"runtime/workers/roles.DeadVotersAreRemovedOnePerLimitAndReplaced",
	},
	"Applied Raft entries in a cluster of one": {"stages/replicate.LogOfASingleMemberIsShort"},
	"Previous values of one revision": {
		"stages/watch.StalledWatchersDoNotEachHoldALargeRevision",
		"tests/memory.DeletionOfAnySizeIsDeliveredWithinTheLimit",
		"tests/memory.WatcherThatIsCancelledForSizeRecoversAndIsReported",
	},
	"Running writes and their responses, for one connection": {
		"server/h2.BlockedWritesLeaveRoomForOtherConnections",
		"server/rpc.UnreadWriteResponsesOfAConnectionDoNotPileUp",
	},
	"Recent watch events": {
		"stages/watch.WindowKeepsRecentRevisionsWithinItsLimits",
	},
	"Changes during a defragmentation": {"stages/apply/backend.FullJournalHoldsSealsBack"},
	"Diagnosis with tracing off": {
		"tracing.DiagnosisTakesASmallShareOfANarrowLinkAtAnyLoad", "tracing.CPULimitOfAnyMemberBoundsTheQueries",
		"tracing.ShortIncidentIsExplainedInFullAlsoAfterAnOverload",
	},
	"Trace timestamps":                 {"tracing.Trail"},
	"Client versions in metric labels": {"server/rpc.ClientVersionLabelsAreLimited"},
	"Writes that wait for a result":    {"stages/propose.RequestsWaitForACellWhenAllAreTaken"},
	"Reports of usage by prefix": {
		"runtime/offline/usage.ReportsTakeATenthOfTheTimeHoweverOftenTheyAreRequested",
	},
	"Unacknowledged appends to a follower": {"stages/replicate.UnacknowledgedAppendsAreLimited"},
	"Entries waiting for a follower's disk": {
		"stages/replicate.UnacknowledgedAppendsAreLimited", "stages/replicate.FollowerBoundsItsAppendBacklog",
	},
	"One export of spans": {
		"tracing/otlp.LongTextsDoNotExceedTheCollectorsLimit",
		"tracing/otlp.ADelayBeyondTheTimeoutPostponesTheNextExport", "tracing/internal/export.ExportsPauseAfterAFailure",
	},
	"Requests or steps of one stream or lock in its trace": {
		"server/internal/calltrace.AStreamAddsABoundedNumberOfSpansToItsTrace",
	},
	"Unprocessed requests of a stream": {
		"server/h2.UnreadRequestsOfAStreamAreLimited", "server/h2.QueuedMessagesRetainAboutTheirSize",
	},
	"Unread responses to a watch stream's requests": {"stages/watch.UnreadAnswersHoldTheAsker"},
	"Cancelled calls of a connection that are still running": {
		"server/h2.ConnectionPausesAboveTheLimitOfCancelledCalls",
	},
	"HTTP/2 frames without content in a row": {"server/h2.FramesWithoutContentAreLimited"},
	"Size of a peer message":                 {"stages/replicate/peer.HostileFrames"},
	"Downloads from a donor": {
		"runtime/workers/repair.DonorServesOneDownloadAtATime",
	},
	"No-ops that a donor commits for one request": {
		"runtime/workers/repair.DonorCommitsALimitedNumberOfNoops",
	},
	"Disk space for a repair": {
		"runtime/workers/space.RoomForEachKindOfCopy",
		"runtime/workers/repair.UnusableDownloadLeavesNoFile",
	},
	"Repairs of a member": {
		"tests/operations.DamagedDatabaseIsRepairedOnceAtStart",
	},
	"Routine defragmentations of a member": {
		"runtime/workers/autodefrag.HourlyLimitDoesNotDelayClearingTheAlarm",
	},
	"Disk space for an automatic defragmentation": {
		"runtime/workers/space.RoomForEachKindOfCopy",
		"runtime/workers/space.AutomaticDefragmentationStopsAtTheReserve",
		"runtime/workers/autodefrag.RunningCopyIsAbortedByAFenceOrLackOfRoom",
	},
	"Wait for a compaction to free its pages": {
		"runtime/workers/autodefrag.CopyWaitsForARunningCompaction",
	},
	"Wait for peers before disarming NOSPACE": {
		"runtime/workers/autodefrag.AlarmIsHeldBrieflyAndForPeersUpToALimit",
	},
	"Backups of a member": {
		"runtime/workers/backup.PruningKeepsTheNewest",
	},
	"Disk space for a backup": {
		"runtime/workers/space.RoomForEachKindOfCopy",
		"runtime/workers/space.BackupLeavesTheReserveOfASharedVolume",
	},
	"Time spent on backups": {
		"runtime/workers/backup.BackupsTakeAtMostHalfOfTheTime",
	},
	"Backlog of the archive": {
		"runtime/workers/archive.OutageIsReportedAndCaughtUpWithoutAGap",
		"runtime.DeadArchiveKeepsNoWALSegment",
	},
	"Revisions and times of that backlog": {"runtime/workers/archive.MarksAreBounded"},
	"Time that a stalled archive upload pins the database": {
		"runtime/workers/archive.LogFollowsABaseInFlight",
		"runtime/workers/archive.HungStoreReleasesTheDatabaseAndDoesNotHoldUpAStop",
	},
	"Time that a stop waits for the archive": {
		"runtime.StoppingAllMembersFlushesTheArchive",
		"runtime/workers/archive.HungStoreReleasesTheDatabaseAndDoesNotHoldUpAStop",
	},
	"Age of the archive": {
		"runtime/workers/archive.PruningKeepsEveryPointWithinKeep",
	},
	"A stalled log write, until the leader steps down": {
		"runtime/workers/leadership.LeaderStepsDownOnlyBeyondTheStallLimit",
	},
	"Rate of a scrub pass": {
		"runtime/workers/scrub.PassesWaitForTheIntervalAndKeepTheirRate",
	},
	"Time to check a slice": {
		"runtime/workers/scrub.MemberAbstainsWhenItsViewIsOldOrInTheWay",
	},
	"Rounds for one slice": {
		"runtime/workers/scrub.OutvotedMemberIsFencedWithItsReason",
	},
	"Pause between a fenced member's requests for a pass": {
		"runtime/workers/scrub.UnrepairedMemberCausesNoBusyLoop",
	},
	"Received scrub messages that are waiting": {
		"runtime/workers/scrub.InvalidAndExcessMessagesAreRefused",
	},
	"Writes of up to 16 KiB": {
		"server/h2.WaitingWritesOfConnectionsTakeTurns", "tests/memory.BurstWaitsAndIsNotRefused",
	},
	"Larger writes": {
		"server/h2.WritesWaitForASlotWhileOtherCallsPass", "server/h2.WaitingWriteEndsWithItsCallAndNeverRuns",
	},
	"The part of a request beyond 256 KiB": {
		"server/h2.BurstOfLargeRequestsWaitsForTheBudget",
		"server/h2.SlowUploadersDoNotBlockOtherClients",
		"server/h2.WithheldRequestGetsNoWindowAndIsNoStall",
	},
	"Members that restart for a repair": {
		"runtime/workers/repair.OneMemberRestartsAtATime",
	},
}

// limitRows returns the first cells of the tables of limits, which have a column "Default" or "Fraction".
func limitRows(text string) (rows []string) {
	var header []string
	for line := range strings.Lines(text) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		switch {
		case !strings.HasPrefix(line, "|"):
			header = nil
		case header == nil:
			header = cells
		case strings.HasPrefix(line, "|-"):
		case slices.Contains(header, "Default") || slices.Contains(header, "Fraction"):
			rows = append(rows, cells[0])
		}
	}
	return rows
}

func testExists(root fs.FS, test string) bool {
	dir, name, _ := strings.Cut(test, ".")
	files, _ := fs.Glob(root, path.Join(dir, "*_test.go")) // a bad pattern matches nothing
	return slices.ContainsFunc(files, func(file string) bool {
		source, err := fs.ReadFile(root, file)
		return err == nil && strings.Contains(string(source), "\nfunc Test"+name+"(")
	})
}

// coverageGaps compares the rows of the manual with tests.
func coverageGaps(root fs.FS, manual string, tests map[string][]string) (gaps []string) {
	rows := limitRows(manual)
	for _, row := range rows {
		if len(tests[row]) == 0 {
			gaps = append(gaps, fmt.Sprintf("limit %q has no test", row))
		}
	}
	for _, row := range slices.Sorted(maps.Keys(tests)) {
		if !slices.Contains(rows, row) {
			gaps = append(gaps, fmt.Sprintf("limit %q is not in the manual", row))
		}
		for _, test := range tests[row] {
			if !testExists(root, test) {
				gaps = append(gaps, fmt.Sprintf("test %s does not exist", test))
			}
		}
	}
	return gaps
}

func TestEveryLimitHasATest(t *testing.T) {
	all := pages(t, repository)
	for _, gap := range coverageGaps(repository, all["docs/limits.md"]+"\n"+all["docs/capacity.md"], limitTests) {
		t.Errorf("%s: update limitTests", gap)
	}
	for limit, tests := range otherLimitTests {
		for _, test := range tests {
			if !testExists(repository, test) {
				t.Errorf("test %s of limit %q does not exist: update otherLimitTests", test, limit)
			}
		}
	}
}

func TestUntestedLimitsAreFound(t *testing.T) {
	root := fstest.MapFS{"a/b_test.go": {Data: []byte("package a\n\nfunc TestKeys(t *testing.T) {}\n")}}
	manual := "| Limit | Default |\n|---|---|\n| Keys | 1 |\n| Values | 2 |\n\n" +
		"| Metric | Meaning |\n|---|---|\n| m | n |\n"
	got := coverageGaps(root, manual, map[string][]string{"Keys": {"a.Keys", "a.Key"}, "Leases": {"a.Keys"}})
	want := []string{`limit "Values" has no test`, "test a.Key does not exist", `limit "Leases" is not in the manual`}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
