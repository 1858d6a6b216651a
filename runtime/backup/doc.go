// Package backup writes a member's periodic backups and prunes the old ones.
//
// A backup is a file in the format of etcdctl snapshot save: the database followed by its SHA-256 checksum. It gets its
// name only after it has been synced and checked, so every file that ends in .db is complete.
//
// The directory holds all durable state. The file names give the schedule, a marker file names the newest backup
// that a scrub pass has vouched for, and another exists during a mismatch. Several members can share a directory,
// because every name has the member's ID.
//
// A member prunes only the backups that member/snap/backups lists, so clusters with equal member IDs can share a
// directory too. Under auto, it also prunes those of removed members, and those that [MarkContinued] has marked.
//
// A quorum confirms that the member is up to date before each backup. Backups take at most half of the
// time, and one is aborted if it would keep the database's mapping from growing.
//
// A single observation, such as a failed read, a listing or one member's clock, is never enough to delete a backup.
// Every deletion is logged.
package backup
