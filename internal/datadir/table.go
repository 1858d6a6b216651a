package datadir

import (
	"path"
	"slices"
)

//go:generate go test -run TestManualHasTheTable . -rewrite

// Dir is a directory of a member, relative to its data directory.
type Dir string

// The directories. --wal-dir moves Log.
const (
	Top    Dir = "."
	Member Dir = "member"
	Snap   Dir = "member/snap"
	Log    Dir = "member/wal"
)

// File is a row of the table. Its texts are for the manual.
type File struct {
	Name       string
	Dirs       []Dir
	Meaning    string
	Unreadable string // what a start makes of a file that is damaged or cannot be read
	Copy       string // whether it may be copied to another member
	Delete     string // whether it may be deleted while the member is stopped
}

const (
	no, yes = "No", "Yes"
	unread  = "It is never read."
	remade  = "It is made again."
)

var table = []File{
	{
		Name: Fence, Dirs: []Dir{Snap}, Meaning: "The member is [fenced](../damage.md#fencing), or is being repaired.",
		Unreadable: "The member stays fenced.", Copy: no,
		Delete: "Only to [accept the data](../damage.md#lifting-the-fence), and never during a repair",
	},
	{
		Name: Retired, Dirs: []Dir{Snap}, Meaning: "The cluster has shown that this directory is out of date.",
		Unreadable: "The member does not start.", Copy: no, Delete: "Only if no newer data is left anywhere",
	},
	{
		Name: Lineage, Dirs: []Dir{Snap},
		Meaning: "A random ID of this directory, and those of the other members' directories. They tell apart " +
			"[two clusters with the same ID](../runbooks.md#two-clusters-have-the-same-id).",
		Unreadable: "The member learns the IDs from its peers. Until then, it does not recognize a second cluster.",
		Copy:       no, Delete: "Yes, with that effect",
	},
	{
		Name: Forced, Dirs: []Dir{Snap},
		Meaning:    "The last start had [`--force-new-cluster`](../clustering.md#forcing-a-new-cluster).",
		Unreadable: "Its content does not matter.", Copy: no, Delete: "Only to force again",
	},
	{
		Name: ChangedValues, Dirs: []Dir{Snap}, Meaning: "Values that were [found damaged](../damage.md#a-changed-value).",
		Unreadable: "The member logs an error, and may serve them until a scrub finds them.", Copy: no,
		Delete: "Only to accept those values",
	},
	{
		Name: BeforeRepair, Dirs: []Dir{Snap}, Meaning: "The database that a [repair](../damage.md#automatic-repair) replaced.",
		Unreadable: unread, Copy: no, Delete: "Once you are sure that the majority was right",
	},
	{
		Name: Ticket, Dirs: []Dir{Snap}, Meaning: "The source of an empty member's ID under `auto`.",
		Unreadable: "The member takes another ID.", Copy: no, Delete: yes,
	},
	{
		Name: Notice, Dirs: []Dir{Snap}, Meaning: "The last [notice](../runbooks.md#there-is-a-notice).",
		Unreadable: "No notice is shown.", Copy: no, Delete: yes,
	},
	{
		Name: Crashes, Dirs: []Dir{Snap},
		Meaning:    "The times of the last [crashes](../runbooks.md#a-member-keeps-restarting). An orderly stop removes it.",
		Unreadable: "Earlier crashes are not counted.", Copy: no, Delete: "Yes, with that effect",
	},
	{
		Name: Timeline, Dirs: []Dir{Snap}, Meaning: "The name of the cluster's [timeline](../backups.md#timelines).",
		Unreadable: "The member learns it from a peer, or else begins another.", Copy: no,
		Delete: "Yes, and always in a copy that will run beside the original",
	},
	{
		Name: ArchiveState, Dirs: []Dir{Snap},
		Meaning:    "The ages of the archive's bases, whether it is encrypted, and the identity of this directory.",
		Unreadable: "Pruning is delayed, and a copy of the directory is not recognized.", Copy: no, Delete: "Yes, with that effect",
	},
	{
		Name: Backups, Dirs: []Dir{Snap}, Meaning: "The backups that this member has taken.",
		Unreadable: "Its earlier backups are not pruned.", Copy: no, Delete: "Yes, with that effect",
	},
	{
		Name: Settings, Dirs: []Dir{Member, Top}, Meaning: "The [saved settings](../tuning.md#keep-a-value).",
		Unreadable: "The member ignores them, and reports that.", Copy: yes, Delete: "Yes, to forget them",
	},
	{
		Name: Incidents, Dirs: []Dir{Member}, Meaning: "A directory with the [incident history](../slow.md#what-happened).",
		Unreadable: "The damaged minutes are taken from the peers, or shown as a gap.", Copy: yes,
		Delete: "Yes, with that effect",
	},
	{
		Name: Watermark, Dirs: []Dir{Log}, Meaning: "How far the log is known to be synced.",
		Unreadable: "Damage at the end of the log can pass for a torn write.", Copy: no,
		Delete: "Only in [a copy that is refused for it](../damage.md#copies-of-a-running-member)",
	},
	{
		Name: ApplyRules, Dirs: []Dir{Member}, Meaning: "Sluice, and not etcd, has last run here.",
		Unreadable: "The start is treated as the first after etcd.", Copy: no, Delete: "Yes, with that effect",
	},
	{
		Name: AdminLink, Dirs: []Dir{Top}, Meaning: "A link to the running member's admin socket.",
		Unreadable: remade, Copy: no, Delete: yes,
	},
	{
		Name: AdminSocketPath, Dirs: []Dir{Member}, Meaning: "The path of that socket.",
		Unreadable: remade, Copy: no, Delete: yes,
	},
	{
		Name: DatabaseBallast, Dirs: []Dir{Snap}, Meaning: "Disk space for an emergency.",
		Unreadable: unread, Copy: no, Delete: yes,
	},
	{
		Name: LogBallast, Dirs: []Dir{Log}, Meaning: "The same, if the log has its own volume.",
		Unreadable: unread, Copy: no, Delete: yes,
	},
	{
		Name: Founding, Dirs: []Dir{Snap}, Meaning: "A directory in which a founder prepares the first state.",
		Unreadable: remade, Copy: no, Delete: yes,
	},
	{
		Name: Restoring, Dirs: []Dir{Top, Snap}, Meaning: "A directory in which `sluice restore` prepares the data.",
		Unreadable: "The next restore removes it.", Copy: no, Delete: "No; run the restore again",
	},
	{
		Name: RestoringLog, Dirs: []Dir{Log}, Meaning: "The same, for the log.",
		Unreadable: "The next restore removes it.", Copy: no, Delete: "No; run the restore again",
	},
	{
		Name: WriteProbe, Dirs: []Dir{Snap, Log}, Meaning: "A start's test for write access.",
		Unreadable: unread, Copy: no, Delete: yes,
	},
}

// etcdFiles has the patterns of the names that etcd uses too (contract/disk-and-peer.md section 1.1).
var etcdFiles = map[Dir][]string{
	Top:    {"member", "fixtures"},
	Member: {"snap", "wal", "wal.tmp"},
	Snap:   {"db", "db.tmp.*", "tmp*", "*.snap", "*.snap.db", "*.snap.broken"},
	Log:    {"*.wal", "*.wal.broken", "[01].tmp", "first.tmp"},
}

// Files returns the table.
func Files() []File { return slices.Clone(table) }

// Known reports whether a name in dir is one of etcd's, or has a row.
func Known(dir Dir, name string) bool {
	ours := func(f File) bool {
		return slices.Contains(f.Dirs, dir) && (name == f.Name || name == Temporary(f.Name))
	}
	return slices.ContainsFunc(table, ours) || slices.ContainsFunc(etcdFiles[dir], func(pattern string) bool {
		matches, _ := path.Match(pattern, name) // the patterns are valid
		return matches
	})
}
