package apply

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/apply/alarms"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/apply/mvcc"
)

// Mark returns a request that changes nothing and makes each member call Config.Marked with token, unless that is
// 0. It is an alarm GET, which every etcd release can apply under any alarm, and whose member ID has no meaning.
func Mark(token uint64) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_GET, MemberID: token}}
}

// offerView calls Config.Marked if the alarm request that was just applied is a Mark.
func (s *Stage) offerView() {
	r := s.req.Other.GetAlarm()
	if s.cfg.Marked == nil || r.GetAction() != pb.AlarmRequest_GET || r.GetMemberID() == 0 {
		return
	}
	s.cfg.Marked(r.GetMemberID(), func() *View {
		s.publish()
		return s.View()
	})
}

// Digest summarizes a slice of a view. It is equal on members that have applied the same entries.
type Digest struct {
	mvcc.SliceDigest
	// Checksums of the other tables. Only the first slice of a pass has them.
	Auth   uint32 `json:"auth"`
	Alarms uint32 `json:"alarms"`
	Leases uint32 `json:"leases"`
}

// CheckSlice returns the digest of about bytesMax of v's records, and checks the database against the state in memory.
// A difference or a read fault is a *backend.DamageError, and does not stop the member. Any other error means that the
// slice was not checked. proceed is called regularly and can end the check. Any goroutine may call CheckSlice.
func (s *Stage) CheckSlice(v *View, from mvcc.Position, bytesMax int64, proceed func() error) (d Digest, err error) {
	if v.reader == nil {
		return d, mvcc.ErrEnded
	}
	err = v.reader.Probe(proceed, func(r backend.Reader) (err error) {
		if from == (mvcc.Position{}) {
			if d, err = digestTables(v, r, s.cfg.LeaseTTLMin); err != nil {
				return err
			}
		}
		d.SliceDigest, err = v.KV.CheckSlice(r, from, bytesMax)
		return err
	})
	if damage, ok := errors.AsType[*backend.DamageError](err); ok {
		s.audit(v.generation, damage.Err)
	}
	return d, err
}

// digestTables compares the tables of v with those stored in r, and returns their checksums.
func digestTables(v *View, r backend.Reader, leaseTTLMin int64) (d Digest, err error) {
	storedMembers, membersErr := members.Load(r, discardWrites{}, 0, 0)
	storedAuth, authErr := auth.Load(r, discardWrites{}, nil)
	storedAlarms, alarmErr := alarms.Load(r, discardWrites{})
	if err := cmp.Or(membersErr, authErr, alarmErr, checkTables(r)); err != nil {
		return d, err
	}
	var passwords uint32
	d.Auth, passwords = v.Auth.Digests()
	d.Alarms = digestAlarms(v.Alarms)
	sameRole := func(a, b members.Member) bool { return a.ID == b.ID && a.IsLearner == b.IsLearner }
	switch shared, storedPasswords := storedAuth.Table().Digests(); {
	case shared != d.Auth || storedPasswords != passwords:
		return d, errors.New("the stored users and roles differ from those in memory")
	case digestAlarms(storedAlarms.List()) != d.Alarms:
		return d, errors.New("the stored alarms differ from those in memory")
	case !slices.EqualFunc(storedMembers.Table().List(), v.Members.List(), sameRole):
		return d, errors.New("the stored members differ from those in memory")
	}
	d.Leases, err = v.Leases.Check(r, leaseTTLMin)
	return d, err
}

func digestAlarms(sorted []*pb.AlarmMember) uint32 {
	var text []byte
	for _, a := range sorted {
		text = fmt.Appendf(text, "%x %d\n", a.GetMemberID(), int32(a.GetAlarm()))
	}
	return crc32.ChecksumIEEE(text)
}
