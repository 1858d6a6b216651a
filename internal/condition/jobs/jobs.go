// Package jobs has the rules for the conditions of a member's periodic jobs. A member applies them to itself. The status
// applies some of them too, to the facts that a member without a report has announced.
//
// A job that has never succeeded is as old as the process.
package jobs

import (
	"cmp"
	"time"

	"sluice/internal/condition"
	"sluice/internal/text"
)

const (
	// grace is the time that a member gets for a backup or a scrub pass that is due.
	grace = 15 * time.Minute
	// scrubBytesPerSecond is the assumed speed of a scrub pass.
	scrubBytesPerSecond = 8 << 20
)

// Job is the state of a member's backups or scrubs.
type Job struct {
	Interval time.Duration // 0 if the job is off
	Age      time.Duration // of the last success; 0 if there is none
	Up       time.Duration // of the process
}

// Backup judges the backups. lastError is empty unless attempts keep failing.
func Backup(j Job, lastError string) []condition.Condition {
	last := "{member} has no backup."
	if j.Age > 0 {
		last = "The last backup of {member} is " + text.Duration(j.Age) + " old."
	}
	if lastError != "" {
		return condition.If(true, condition.Backup.Warn("%s Its attempts keep failing. Last error: %s", last, lastError))
	}
	overdue := j.Interval > 0 && cmp.Or(j.Age, j.Up) > 2*j.Interval+grace && j.Up > grace
	return condition.If(overdue, condition.Backup.Warn("%s", last))
}

// Scrub judges the scrubs of a database, in a cluster whose voters all take part in them.
func Scrub(j Job, databaseBytes int64) []condition.Condition {
	pass, age := j.Interval+time.Duration(databaseBytes/scrubBytesPerSecond)*time.Second, cmp.Or(j.Age, j.Up)
	return condition.If(j.Interval > 0 && age > 3*pass+time.Hour+grace,
		condition.Scrub.Warn("{member} has had no clean scrub for %s.", text.Duration(age)))
}

// Mismatch reports a difference that a scrub has found.
func Mismatch(unresolved bool) []condition.Condition {
	return condition.If(unresolved, condition.Mismatch.Warn("A scrub has found that the members' data differs."))
}

// Compaction reports an early compaction.
func Compaction(early bool) []condition.Condition {
	return condition.If(early, condition.EarlyCompaction.Warn("{member} has compacted early in the last 15 minutes, "+
		"because the data in use was near the quota. Clients that needed the lost revisions must list again."))
}

// Defrag reports a postponed defragmentation.
func Defrag(postponed bool) []condition.Condition {
	return condition.If(postponed,
		condition.Defrag.Warn("{member} lacks the disk space for an automatic defragmentation."))
}

// Archive reports a lasting problem of the archive, and a revision that has recently followed a gap. A member without
// a leader may not know what the others have archived.
func Archive(problem string, gapBefore int64, hasLeader bool) []condition.Condition {
	return append(
		condition.If(problem != "" && hasLeader,
			condition.Archive.Warn("The archive needs attention on {member}: %s", problem)),
		condition.If(gapBefore != 0,
			condition.Archive.Warn("The archive had a gap or lost objects, and resumes at revision %d.", gapBefore))...)
}
