package daemon

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/internal/text"
	"sluice/runtime/member"
	"sluice/server/report"
	"sluice/server/serving"
	"sluice/server/web"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// memberAdapter adapts a member to the HTTP endpoints.
type memberAdapter struct{ *member.Member }

var _ serving.FullMember = (*member.Member)(nil)

// Alarms are the names of the raised alarms.
func (m memberAdapter) Alarms() []string {
	names := []string{}
	for _, a := range m.alarmMembers() {
		names = append(names, a.Type)
	}
	return names
}

// alarmMembers returns the raised alarms with their members.
func (m memberAdapter) alarmMembers() (alarms []report.Alarm) {
	for _, a := range m.Tables().Alarms {
		switch a.Alarm {
		case pb.AlarmType_NONE:
		case pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT:
			alarms = append(alarms, report.Alarm{Type: a.Alarm.String(), Member: text.Hex(a.MemberID)})
		default:
			alarms = append(alarms, report.Alarm{Type: "UNKNOWN", Member: text.Hex(a.MemberID)})
		}
	}
	return alarms
}

// Read reads the first key, for health checks.
func (m memberAdapter) Read(ctx context.Context, serializable bool) error {
	if !serializable {
		err := m.awaitReady(ctx)
		if err == nil {
			err = m.Barrier(ctx, nil)
		}
		if err != nil {
			if errors.Is(err, context.DeadlineExceeded) {
				return propose.ErrTimeout // the error text that probes expect
			}
			return err
		}
	}
	view := m.View()
	defer view.Release()
	// Keys from 0 to 0 are all keys.
	return view.KV.Range(&wire.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Limit: 1, KeysOnly: true}, &discard{})
}

// awaitReady keeps probes from succeeding before the member has published itself. An isolated member fails at once.
func (m memberAdapter) awaitReady(ctx context.Context) error {
	select {
	case <-m.Ready():
	case <-m.Isolated():
	case <-m.Done():
		return propose.ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-m.Ready():
		return nil
	default:
		return serving.ErrNotReady
	}
}

func (m memberAdapter) ClusterVersion() string {
	return m.Tables().Members.ClusterVersion()
}

func (m memberAdapter) StorageVersion() string {
	return m.Tables().StorageVersion
}

// AuthEnabled reports whether authentication is enabled.
func (m memberAdapter) AuthEnabled() bool {
	return m.Tables().Auth.Enabled()
}

// RaftStatus is raft's state as of its last tick.
func (m memberAdapter) RaftStatus() web.RaftStatus {
	st := m.Member.RaftStatus()
	out := web.RaftStatus{
		ID: text.Hex(st.ID), Term: st.GetTerm(), Vote: text.Hex(st.GetVote()), Commit: st.GetCommit(),
		Lead:      text.Hex(st.Lead),
		RaftState: st.RaftState.String(), Applied: st.Applied, Progress: map[string]web.Progress{},
		LeadTransferee: text.Hex(st.LeadTransferee),
	}
	for id, p := range st.Progress {
		out.Progress[text.Hex(id)] = web.Progress{Match: p.Match, Next: p.Next, State: p.State.String()}
	}
	return out
}

// discard is a range sink that drops its input.
type discard struct{ scratch []byte }

func (*discard) Append([]byte) {}

func (d *discard) Reserve(n int) []byte {
	if cap(d.scratch) < n {
		d.scratch = make([]byte, n)
	}
	return d.scratch[:n]
}
