package runtime

import (
	"cmp"
	"time"

	"sluice/runtime/internal/announce"
)

// Recovery configures how a member detects damage, replaces lost members and keeps backups. The zero value turns
// all of it off.
type Recovery struct {
	LearnerFirst     bool          // add new members as learners, and promote them once they are stable
	LearnerRole      string        // "voter", "standby" or "replica"; empty means "voter"
	ReplaceDeadAfter time.Duration // silence after which a standby replaces a voter

	BackupDir      string
	BackupInterval time.Duration
	BackupKeep     int // number of this member's backups to keep; 0 keeps all

	ScrubInterval time.Duration // pause between scrub passes
	AutoRepair    bool
	AutoDefrag    bool
}

func (r *Recovery) role() announce.Role { return cmp.Or(announce.Role(r.LearnerRole), announce.Voter) }

func (m *Member) buildBoard() {
	m.board = announce.New(m.env, announce.Config{
		Network: &m.net, Role: m.cfg.role(), Applied: m.applied.get,
	})
}
