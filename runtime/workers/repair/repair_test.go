package repair

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/runtime/workers/announce"
	"sluice/stages/persist/wal"
)

func expect(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
}

// cluster has one member per letter, with IDs from 1: a live or dead voter (v, d), a voter under repair (r) or a live
// learner (l).
func cluster(letters string) (peers []peerState) {
	for i, letter := range letters {
		peers = append(peers, peerState{
			id: uint64(i + 1), voter: letter != 'l', live: letter != 'd', repairing: letter == 'r',
		})
	}
	return peers
}

func TestPermissionLeavesALiveQuorum(t *testing.T) {
	for letters, want := range map[string]string{
		"vvv": "", "vvvvd": "", "lvvd": "", "rvv": "",
		"vv": "only 1 of 2", "vvd": "only 1 of 3", "vvdl": "only 1 of 3", "vvvd": "only 2 of 4",
		"vvvvr": "member 5 is under repair", "": "not a member",
	} {
		expect(t, letters, new(core).permit(time.Time{}, time.Second, 1, cluster(letters)), want)
	}
}

func TestOneMemberRestartsAtATime(t *testing.T) {
	var c core
	at := func(seconds int64, requester uint64) error {
		return c.permit(time.Unix(seconds, 0), 10*time.Second, requester, cluster("vvvvv"))
	}
	expect(t, "first", at(0, 1), "")
	expect(t, "repeated", at(1, 1), "")
	expect(t, "second", at(10, 2), "member 1 is restarting")
	expect(t, "after the permission has expired", at(11, 2), "")
}

func TestDonorAdmission(t *testing.T) {
	for want, change := range map[string]func(*donorState){
		"":                      func(d *donorState) { d.authEnabled, d.peersVerified = true, true },
		"without --auto-repair": func(d *donorState) { d.enabled = false },
		"peer certificates":     func(d *donorState) { d.authEnabled = true },
		"fenced":                func(d *donorState) { d.status.Fenced = true },
		"was removed":           func(d *donorState) { d.member, d.departed = false, true },
		"not a member":          func(d *donorState) { d.member = false },
		"apply version 2":       func(d *donorState) { d.status.ApplyVersion = 2 },
		"no scrub pass":         func(d *donorState) { d.status.PassAgreed = false },
	} {
		d := donorState{enabled: true, member: true, status: announce.Status{ApplyVersion: 1, PassAgreed: true}}
		change(&d)
		expect(t, "admit", d.admit(1), want)
	}
}

func TestVoteIsKeptUnlessTheDonorHasALaterTerm(t *testing.T) {
	for donorTerm, want := range map[uint64]wal.HardState{
		4: {Term: 5, Vote: 7, Commit: 20}, 5: {Term: 5, Vote: 7, Commit: 20}, 6: {Term: 6, Commit: 20},
	} {
		if got := installedState(wal.HardState{Term: 5, Vote: 7, Commit: 10}, 20, donorTerm); got != want {
			t.Errorf("donor in term %d: got %+v, want %+v", donorTerm, got, want)
		}
	}
}

// Term 4 has committed entry 9, which is from term 2. The leader of term 3 has other entries from index 6 on.
func TestRepairedMemberDoesNotAcknowledgeADeposedLeader(t *testing.T) {
	acknowledges := func(adoptedTerm uint64) bool {
		storage := raft.NewMemoryStorage()
		state := installedState(wal.HardState{Term: 3, Vote: 2, Commit: 5}, 9, adoptedTerm)
		err := storage.ApplySnapshot(&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
			Index: new(uint64(9)), Term: new(uint64(2)), ConfState: &raftpb.ConfState{Voters: []uint64{1, 2, 3}},
		}})
		expect(t, "storage", errors.Join(err, storage.SetHardState(state.Raft())), "")
		node, err := raft.NewRawNode(&raft.Config{
			ID: 1, ElectionTick: 10, HeartbeatTick: 1, Storage: storage, MaxInflightMsgs: 1, CheckQuorum: true,
			Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
		})
		if err != nil {
			t.Fatal(err)
		}
		expect(t, "step", node.Step(&raftpb.Message{
			Type: raftpb.MsgApp.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: new(uint64(3)),
			Index: new(uint64(5)), LogTerm: new(uint64(2)),
		}), "")
		return slices.ContainsFunc(node.Ready().Messages, func(m *raftpb.Message) bool {
			return m.GetType() == raftpb.MsgAppResp && m.GetTerm() == 3 && !m.GetReject() && m.GetIndex() > 5
		})
	}
	if acknowledges(4) {
		t.Error("with the donor's term, the member acknowledged the deposed leader's entries")
	}
	if !acknowledges(2) {
		t.Error("the snapshot's term alone was enough: the scenario no longer shows the danger")
	}
}

func TestDownloadMustBeCompleteAndUnchanged(t *testing.T) {
	sum := sha256.Sum256([]byte("data"))
	whole := []byte("  {\"index\":3,\"bytes\":4}\ndata" + string(sum[:]))
	read := func(response []byte) error {
		r := bufio.NewReader(bytes.NewReader(response))
		h, err := readHeader(r)
		if err == nil {
			_, err = io.Copy(io.Discard, newCheckedBody(r, h.Bytes))
		}
		return err
	}
	expect(t, "whole", read(whole), "")
	for n := range whole {
		if read(whole[:n]) == nil {
			t.Errorf("accepted the first %d bytes", n)
		}
	}
	expect(t, "changed", read(bytes.Replace(whole, []byte("data"), []byte("date"), 1)), "SHA-256")
	expect(t, "endless header", read(bytes.Repeat([]byte("x"), 1<<16)), "buffer full")
	var refusal bytes.Buffer
	err := refuse(&refusal, fmt.Errorf("x: %w", ErrRemoved))
	if err != nil || !errors.Is(read(refusal.Bytes()), ErrRemoved) {
		t.Errorf("the refusal %q does not end the repair: %v", refusal.Bytes(), err)
	}
}
