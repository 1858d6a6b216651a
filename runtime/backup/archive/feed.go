package archive

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/mailbox"
	"sluice/runtime/backup/archive/format"
	"sluice/stages/wire"
)

const (
	// groupBytesMax ends a group within a large batch, because a segment ends only where a group does.
	groupBytesMax = 512 << 10
	termsMax      = 1024
	marksQueued   = 2048
)

// mark is the end of a group of applied entries. It repeats all that earlier marks say about the log, so it can
// replace them.
type mark struct {
	index    uint64
	revision int64
	// The monotonic times at which the group's first and last change were applied. began is zero if it is unknown.
	began, time time.Time
	stamp       stamp // set by the core
	// Of all entries since the member started, up to the group's start and its end.
	bytesBefore, bytes int64
	changed            uint64 // the last entry that may have changed what a restore keeps
	logins             uint64 // how many consecutive entries up to index are logins
	// terms are those of the entries up to index, from the start or the last snapshot received. The WAL can also hold
	// entries that were never committed, and the term tells them apart. The slice is never modified.
	terms []wire.TermRun
}

// Feed turns applied entries into marks. Only apply's goroutine uses it.
type Feed struct {
	box     *mailbox.Mailbox[mark]
	current mark
	sent    mark
	request wire.Request
}

// NewFeed returns a Feed for a member that is starting.
func NewFeed() *Feed {
	return &Feed{box: mailbox.New[mark](mailbox.Config{Name: "archive", Capacity: marksQueued})}
}

// Log is the state in which a member starts.
type Log struct {
	Index, Term uint64          // of the snapshot that Entries follow
	Entries     []*raftpb.Entry // some may not be applied yet
	Applied     uint64
	Revision    int64
}

// resume returns the mark of the state at the start. The revisions and times of earlier entries are unknown.
func (f *Feed) resume(log Log) mark {
	f.current = mark{index: log.Index, changed: log.Index, terms: []wire.TermRun{{Index: log.Index, Term: log.Term}}}
	for _, e := range log.Entries {
		if e.GetIndex() <= log.Applied {
			f.add(e, f.changes(e, true))
		}
	}
	f.current.revision, f.current.time = log.Revision, time.Now()
	f.sent = f.current
	return f.current
}

// Applied records an entry and the revision after it. last says that it ends a batch. It never blocks.
func (f *Feed) Applied(e *raftpb.Entry, revision int64, last bool) {
	m := &f.current
	f.add(e, revision != m.revision || f.changes(e, false))
	m.revision = revision
	if !last && m.bytes-f.sent.bytes < groupBytesMax {
		return
	}
	m.time = time.Now()
	m.began, m.bytesBefore = m.time, f.sent.bytes
	if f.box.Sender(mailbox.Refuse).Leave(context.Background(), *m) != nil {
		m.began, m.bytesBefore = f.sent.began, f.sent.bytesBefore
		_ = f.box.Sender(mailbox.Latest).Leave(context.Background(), *m) // fails only after the stage has ended
	}
	f.sent = *m
}

func (f *Feed) add(e *raftpb.Entry, changed bool) {
	m, run := &f.current, wire.TermRun{Index: e.GetIndex(), Term: e.GetTerm()}
	if run.Index != m.index+1 { // a snapshot was installed
		m.terms, m.logins, changed = []wire.TermRun{run}, 0, true
	} else if m.terms[len(m.terms)-1].Term != run.Term {
		m.terms = append(slices.Clip(m.terms[max(len(m.terms)-termsMax, 0):]), run)
	}
	m.index, m.bytes = run.Index, m.bytes+int64(len(e.Data))
	if changed {
		m.changed = run.Index
	}
	if !changed && format.IsLogin(e, &f.request) {
		m.logins++
	} else {
		m.logins = 0
	}
}

// changes reports whether e can change what a restore keeps. writes is the result for requests that write keys.
// Elections, scrubs, logins, members and alarms change nothing, so they are uploaded only along with other entries.
func (f *Feed) changes(e *raftpb.Entry, writes bool) bool {
	r := &f.request
	if e.GetType() != raftpb.EntryNormal || len(e.Data) == 0 {
		return false
	}
	if r.Decode(e.Data) != nil || r.Compaction != nil {
		return true
	}
	o := r.Other
	if o == nil {
		return writes
	}
	return o.Alarm == nil && o.ClusterMemberAttrSet == nil && o.ClusterVersionSet == nil && o.Range == nil &&
		o.Authenticate == nil && o.AuthStatus == nil && o.AuthUserGet == nil && o.AuthUserList == nil &&
		o.AuthRoleGet == nil && o.AuthRoleList == nil
}
