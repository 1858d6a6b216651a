package apply

import (
	"fmt"
	"hash/crc32"
	"slices"
)

// fingerprintsMax is how many fingerprints are kept: enough for all members to start at once, and to repeat that.
const fingerprintsMax = 64

// Fingerprint summarizes the state after an entry that publishes a member's attributes, which every start proposes. It
// is equal on members that have applied the same entries. Its JSON keys are a peer protocol.
//
// It leaves out the keys and values, whose sum up to Revision a later view can give.
type Fingerprint struct {
	Index           uint64 `json:"index"`
	Member          uint64 `json:"member"` // whose attributes the entry has
	Revision        int64  `json:"revision"`
	CompactRevision int64  `json:"compactRevision"` // 0 before any compaction
	Auth            uint32 `json:"auth"`
	Alarms          uint32 `json:"alarms"`
	Leases          uint32 `json:"leases"`
	Members         uint32 `json:"members"`
}

// takeFingerprint records the state after the entry with attributes that was just applied.
func (s *Stage) takeFingerprint() {
	c := s.core
	f := Fingerprint{
		Index: c.index, Member: s.req.Other.GetClusterMemberAttrSet().GetMember_ID(),
		Revision: s.store.Revision(), CompactRevision: max(s.store.CompactRevision(), 0),
		Alarms: digestAlarms(c.alarms.List()), Leases: c.leases.Publish().Digest(),
	}
	f.Auth, _ = c.auth.Table().Digests()
	for _, m := range c.members.Table().List() {
		f.Members += crc32.ChecksumIEEE(fmt.Appendf(nil, "%x %t", m.ID, m.IsLearner))
	}
	kept := s.Fingerprints()
	kept = append(slices.Clone(kept[max(len(kept)+1-fingerprintsMax, 0):]), f)
	s.fingerprints.Store(&kept)
}

// Fingerprints returns the latest ones since the start, oldest first. The caller must not modify them. Any goroutine.
func (s *Stage) Fingerprints() []Fingerprint {
	if kept := s.fingerprints.Load(); kept != nil {
		return *kept
	}
	return nil
}

// HistorySum is mvcc.View.HistorySum for the published view. Any goroutine.
func (s *Stage) HistorySum(first, last int64) (uint64, error) {
	view := s.View()
	defer view.Release()
	return view.KV.HistorySum(first, last)
}

// CompactRevision returns that of the published view, or 0 before any compaction. Any goroutine.
func (s *Stage) CompactRevision() int64 { return max(s.views.current.Load().KV.CompactRevision(), 0) }
