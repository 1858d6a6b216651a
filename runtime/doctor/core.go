package doctor

import (
	"fmt"
	"time"

	"sluice/internal/text"
	"sluice/runtime/dbcheck"
	"sluice/runtime/workers/fence"
)

// core turns evidence into a Report.
type core struct {
	evidence
	report Report
}

func diagnose(e evidence) Report {
	c := core{evidence: e}
	c.report.identity = c.identity()
	if c.restoring != nil {
		c.report.verdict = refused
		c.damaged(c.restoring.Error())
		c.advise("Run the restore again with the same flags:", "sluice restore BACKUP_FILE "+c.directoryFlags())
		return c.report
	}
	c.describeLog()
	c.describeDatabases()
	c.describeOtherFiles()
	c.decide()
	c.describeForcedStart()
	return c.report
}

func (c *core) damaged(text string) { c.report.damaged = append(c.report.damaged, text) }
func (c *core) intact(text string)  { c.report.intact = append(c.report.intact, text) }
func (c *core) note(text string)    { c.report.notes = append(c.report.notes, text) }

func (c *core) identity() string {
	out := "Data directory " + c.dataDir
	if c.memberID != 0 {
		out += fmt.Sprintf("\nMember %x", c.memberID)
	}
	if self, ok := c.self(); ok && self.Name != "" {
		out += " (" + text.Quote(self.Name) + ")"
	}
	if c.clusterID != 0 {
		out += fmt.Sprintf(" of cluster %x", c.clusterID)
	}
	return out
}

func (c *core) describeLog() {
	log := c.log
	switch {
	case c.location != nil:
		c.damaged(c.location.Error())
	case log.State == dbcheck.LogMissing:
		c.damaged("there is no write-ahead log (WAL) in " + c.logDir)
	case log.State == dbcheck.LogDamaged:
		c.damaged("write-ahead log (WAL): " + log.Cause.Error())
	case c.history != nil:
		c.damaged("write-ahead log (WAL): " + c.history.Error())
	default:
		c.intact(fmt.Sprintf("write-ahead log (WAL) %s: snapshot at entry %d, last entry %d, commit index %d, term %d",
			c.logDir, log.Snapshot.Index, log.LastIndex, log.HardState.Commit, log.HardState.Term))
		if log.Recovery != nil && log.Recovery.Copied {
			c.note("the log is a copy; if the member was running at the time, it lacks the later writes and votes")
		}
		if log.State == dbcheck.LogTorn {
			c.note("the log ends with an incomplete write, as after a crash, and a start discards it: " +
				log.Cause.Error())
		}
	}
	if c.obsoleteErr != nil {
		c.damaged("a WAL segment before the newest snapshot: " + c.obsoleteErr.Error())
	}
}

func (c *core) describeDatabases() {
	db, received := c.db, c.received
	switch {
	case db.sound() && received != nil && received.missing:
		c.damaged(fmt.Sprintf("database %s is too old: it ends at entry %d, the log begins after entry %d, "+
			"and %s is missing", db.path, db.facts.Index, c.log.Snapshot.Index, received.path))
	case db.sound() && c.suspect():
		c.note(fmt.Sprintf("database %s is well-formed: %s", db.path, summary(db.facts)))
	default:
		c.describeDatabase("database", db)
	}
	if received != nil && !received.missing {
		c.describeDatabase("received database", *received)
		if received.sound() {
			c.note("a start installs the received database")
		}
	}
	if db.facts.MetaPageLost {
		c.note("one of the database's two meta pages is invalid, as after a power loss, so a start uses the other")
	}
	for _, alarm := range db.facts.Alarms {
		c.note(fmt.Sprintf("alarm %s is raised for member %x", alarm.Type, alarm.Member))
	}
}

func (c *core) describeDatabase(kind string, db database) {
	switch {
	case db.missing:
		c.damaged(fmt.Sprintf("%s %s is missing", kind, db.path))
	case db.damage != nil:
		c.damaged(fmt.Sprintf("%s %s: %v", kind, db.path, db.damage))
	default:
		c.intact(fmt.Sprintf("%s %s: %s", kind, db.path, summary(db.facts)))
	}
}

func summary(f dbcheck.Facts) string {
	text := fmt.Sprintf("revision %d, applied entry %d, %d bytes", f.Revision, f.Index, f.Bytes)
	if f.StorageVersion != "" {
		text += ", storage version " + f.StorageVersion
	}
	return text
}

func (c *core) describeOtherFiles() {
	for _, err := range c.badSnapshotFiles {
		c.note("a start does not need this unreadable file: " + err.Error())
	}
	for _, v := range c.changedValues {
		if v.Unidentified() {
			c.damaged(v.Error())
			continue
		}
		c.damaged(fmt.Sprintf("the value of key %.200q at revision %d has changed", v.Key, v.Revision))
	}
	if c.changedValuesErr != nil {
		c.damaged("changed values may be served: " + c.changedValuesErr.Error())
	}
	if c.fence != nil {
		out := "the member is fenced: " + c.fence.String()
		if !c.fence.Time.IsZero() {
			out += " (since " + c.fence.Time.UTC().Format(time.RFC3339) + ")"
		}
		if c.outvoted() {
			c.damaged(out)
		} else {
			c.note(out + "; it serves clients again after a clean scrub pass")
		}
	}
	if c.repairing {
		c.damaged("an automatic repair has not finished")
	}
	if c.retired != nil {
		c.damaged(c.retired.Error())
	}
	if c.removed {
		c.damaged("the member was removed from its cluster")
	}
	if c.setAside != "" && !c.repairing {
		c.note("a repair kept the previous database, and another repair is refused until you run: rm " +
			text.Quote(c.setAside))
	}
}

// describeForcedStart gives the number by which the survivors of a lost quorum are compared.
func (c *core) describeForcedStart() {
	r := &c.report
	if r.verdict != sound && r.verdict != recoverable || c.fence != nil || c.forcedIndex == 0 {
		return // a forced start is refused
	}
	r.rank = fmt.Sprintf("Survivor rank: %d\nThis is the last entry that --force-new-cluster keeps. "+
		"After a lost quorum, continue from the survivor with the highest rank.\n"+
		"If the archive or a backup has a higher revision than that survivor, restore it instead: "+
		"forcing loses those writes.", c.forcedIndex)
	if c.log.LastIndex > c.forcedIndex {
		r.rank += fmt.Sprintf("\nIt discards entries %d to %d, which are not known to be committed. They may include "+
			"acknowledged writes,\nwhich only the return of a quorum can save.", c.forcedIndex+1, c.log.LastIndex)
	}
}

// outvoted reports whether the member is fenced because its data is suspect.
func (c *core) outvoted() bool { return c.fence != nil && c.fence.Reason != fence.Repaired }

// suspect reports whether the database may be well-formed and still hold wrong data.
func (c *core) suspect() bool {
	return c.outvoted() || len(c.changedValues) > 0 || c.changedValuesErr != nil
}

func (c *core) logUsable() bool { return c.log.Recovery != nil && c.history == nil }

// databaseUsable reports whether a start finds, installs or rebuilds a database that the log continues.
func (c *core) databaseUsable() bool {
	return (c.db.damage == nil || c.superseded) && (c.received == nil || c.received.sound())
}

// decide sets the verdict and the recovery steps.
func (c *core) decide() {
	r := &c.report
	r.verdict = refused
	switch {
	case len(r.damaged) == 0:
		r.verdict = sound
	case c.location != nil:
		c.adviseOtherLog()
	case c.retired != nil:
		c.adviseRetired()
	case c.removed:
		c.adviseRejoin()
	case !c.logUsable():
		c.adviseLostLog()
	case c.repairing:
		r.verdict = repairing
		c.adviseAutoRepair()
		c.adviseReplacement()
	case !c.databaseUsable():
		c.adviseLostDatabase()
	case c.outvoted():
		if c.fence.Reason != fence.MembershipDiffers {
			r.verdict = fenced
		}
		c.adviseAutoRepair()
		c.adviseReplacement()
	case c.suspect() && c.db.sound():
		r.verdict = recoverable
		c.advise(`Start the member, and follow "A value has changed" in docs/runbooks.md:`, c.start())
	default:
		r.verdict = recoverable
		c.adviseStart()
	}
}
