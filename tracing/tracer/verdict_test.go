package tracer

import (
	"fmt"
	"testing"
	"time"

	"sluice/tracing"
)

// ms makes stamps readable: the tables below count in milliseconds, and begin long after zero.
func ms(n float64) int64 { return int64(1e9 + n*1e6) }

func stamp(in, out float64) tracing.Stamp {
	return tracing.Stamp{Term: 2, First: 7, Last: 7, In: ms(in), Out: ms(out)}
}

// from is a stamp about another member.
func from(peer uint64, in, out float64) tracing.Stamp {
	st := stamp(in, out)
	st.Peer = peer
	return st
}

// disk is a stamp of persist that has spent so much of its time, at its end, on writing and syncing.
func disk(in, out, write, sync float64) tracing.Stamp {
	st := stamp(in, out)
	st.Write, st.Sync = time.Duration(write*1e6), time.Duration(sync*1e6)
	return st
}

// put is a trip that takes a millisecond for each step until its proposal is handed on, is done at done and ends at
// ended.
func put(done, ended float64) tracing.Trip {
	return tracing.Trip{
		Method: "/etcdserverpb.KV/Put", Arrived: ms(0), Queued: ms(1), Taken: ms(2), Handed: ms(3), Done: ms(done),
		Ended: ms(ended), Term: 2, Index: 7, Depth: 4,
	}
}

func TestVerdict(t *testing.T) {
	const member, second, third = 1, 2, 3
	follower := func(id uint64, append, persist tracing.Stamp) Story {
		return Story{Member: id, Append: append, Persist: persist}
	}
	for _, c := range []struct {
		name  string
		e     evidence
		trip  tracing.Trip
		parts string
		blame culprit
	}{
		{
			name: "fsync here", trip: put(209, 210),
			e: evidence{own: Story{
				Append: stamp(3, 4), Persist: disk(4, 206, 1, 200), Commit: stamp(1, 9), Apply: stamp(207, 208),
			}},
			parts: "receive 1 queue 1 propose 1 replicate 1 persist 1 write 1 fsync 200 commit 1 apply 1 reply 2",
			blame: culprit{partFsync, member},
		},
		{
			name: "fsync of the batch before", trip: put(209, 210),
			e: evidence{own: Story{
				Append: stamp(3, 4), Persist: disk(204, 206, 1, 1), Persisted: []tracing.Stamp{disk(2, 203, 1, 190)},
				Commit: stamp(1, 9), Apply: stamp(207, 208),
			}},
			parts: "receive 1 queue 1 propose 1 replicate 1 persist 9 fsync 190 persist 1 write 1 fsync 1 commit 1 " +
				"apply 1 reply 2",
			blame: culprit{partFsync, member},
		},
		{
			name: "writing", trip: put(209, 210),
			e: evidence{own: Story{
				Append: stamp(3, 4), Persist: disk(4, 206, 190, 2), Commit: stamp(1, 9), Apply: stamp(207, 208),
			}},
			parts: "receive 1 queue 1 propose 1 replicate 1 persist 10 write 190 fsync 2 commit 1 apply 1 reply 2",
			blame: culprit{partWrite, member},
		},
		{
			name: "persist is busy with something else", trip: put(209, 210),
			e: evidence{own: Story{
				Append: stamp(3, 4), Persist: disk(200, 206, 1, 1), Commit: stamp(1, 9), Apply: stamp(207, 208),
			}},
			parts: "receive 1 queue 1 propose 1 replicate 1 persist 200 write 1 fsync 1 commit 1 apply 1 reply 2",
			blame: culprit{partPersist, member},
		},
		{
			name: "replicate's turn", trip: put(209, 210),
			e: evidence{own: Story{
				Append: stamp(3, 203), Persist: disk(203, 205, 1, 1), Commit: stamp(1, 9), Apply: stamp(207, 208),
			}},
			parts: "receive 1 queue 1 propose 1 replicate 200 write 1 fsync 1 commit 2 apply 1 reply 2",
			blame: culprit{partReplicate, member},
		},
		{
			name: "both ways to the followers", trip: put(209, 210),
			e: evidence{
				own: Story{
					Member: 1, Append: stamp(3, 4), Persist: disk(4, 6, 0.5, 1), Commit: stamp(1, 206), Apply: stamp(207, 208),
					Acks: []tracing.Stamp{from(second, 150, 206), from(third, 150, 400)},
				},
				others: []Story{follower(second, from(1, 900, 901), disk(901, 904, 1, 1))},
			},
			parts: "receive 1 queue 1 propose 1 replicate 1 persist 0.5 write 0.5 fsync 1 quorum 200 commit 1 apply 1 reply 2",
			blame: culprit{blameNetwork, second},
		},
		{
			name: "the needed follower is silent", trip: put(509, 510),
			e: evidence{own: Story{
				Member: 1, Append: stamp(3, 4), Persist: disk(4, 6, 0.5, 1), Commit: stamp(1, 506), Apply: stamp(507, 508),
				Acks: []tracing.Stamp{from(third, 2, 506)},
			}},
			parts: "receive 1 queue 1 propose 1 replicate 1 persist 0.5 write 0.5 fsync 1 quorum 500 commit 1 apply 1 reply 2",
			blame: culprit{blameFollower, third},
		},
		{
			name: "the needed follower was silent, and is back", trip: put(509, 510),
			e: evidence{own: Story{
				Member: 1, Append: stamp(3, 4), Persist: disk(4, 6, 0.5, 1), Commit: stamp(1, 506), Apply: stamp(507, 508),
				Acks: []tracing.Stamp{{
					In: ms(505), Out: ms(506), Peer: third, Write: 490 * time.Millisecond, Sync: 5 * time.Millisecond,
				}},
			}},
			parts: "receive 1 queue 1 propose 1 replicate 1 persist 0.5 write 0.5 fsync 1 quorum 500 commit 1 apply 1 reply 2",
			blame: culprit{blameFollower, third},
		},
		{
			name: "the disk of the needed follower", trip: put(509, 510),
			e: evidence{
				own: Story{
					Member: 1, Append: stamp(3, 4), Persist: disk(4, 6, 0.5, 1), Commit: stamp(1, 506), Apply: stamp(507, 508),
					Acks: []tracing.Stamp{from(third, 420, 506)},
				},
				others: []Story{follower(third, from(1, 10, 11), disk(11, 480, 1, 460))},
			},
			parts: "receive 1 queue 1 propose 1 replicate 1 persist 0.5 write 0.5 fsync 1 quorum 500 commit 1 apply 1 reply 2",
			blame: culprit{partFsync, third},
		},
		{
			name: "a network that has just become slow: the silent follower was not paused", trip: put(509, 510),
			e: evidence{
				own: Story{
					Member: 1, Append: stamp(3, 4), Persist: disk(4, 6, 0.5, 1), Commit: stamp(1, 506), Apply: stamp(507, 508),
					Acks: []tracing.Stamp{from(third, 2, 506)},
				},
				others: []Story{{Member: third, Append: from(1, 900, 901), Persist: disk(901, 904, 1, 1), Felt: true}},
			},
			parts: "receive 1 queue 1 propose 1 replicate 1 persist 0.5 write 0.5 fsync 1 quorum 500 commit 1 apply 1 reply 2",
			blame: culprit{blameNetwork, third},
		},
		{
			name: "a follower that was paused, between answers to heartbeats", trip: put(509, 510),
			e: evidence{
				own: Story{
					Member: 1, Append: stamp(3, 4), Persist: disk(4, 6, 0.5, 1), Commit: stamp(1, 506), Apply: stamp(507, 508),
					Acks: []tracing.Stamp{from(third, 490, 506)},
				},
				others: []Story{{
					Member: third, Append: from(1, 900, 901), Persist: disk(901, 904, 1, 1), Felt: true, Pauses: []tracing.Stamp{stamp(410, 899)},
				}},
			},
			parts: "receive 1 queue 1 propose 1 replicate 1 persist 0.5 write 0.5 fsync 1 quorum 500 commit 1 apply 1 reply 2",
			blame: culprit{blameFollower, third},
		},
		{
			name: "a follower that cannot be asked", trip: put(509, 510),
			e: evidence{own: Story{
				Member: 1, Append: stamp(3, 4), Persist: disk(4, 6, 0.5, 1), Commit: stamp(1, 506), Apply: stamp(507, 508),
				Acks: []tracing.Stamp{from(third, 420, 506)},
			}},
			parts: "receive 1 queue 1 propose 1 replicate 1 persist 0.5 write 0.5 fsync 1 quorum 500 commit 1 apply 1 reply 2",
			blame: culprit{partQuorum, third},
		},
		{
			name: "apply", trip: put(209, 210),
			e: evidence{own: Story{
				Append: stamp(3, 4), Persist: disk(4, 6, 1, 1), Commit: stamp(1, 7), Apply: stamp(8, 208),
			}},
			parts: "receive 1 queue 1 propose 1 replicate 1 write 1 fsync 1 quorum 1 commit 1 apply 200 reply 2",
			blame: culprit{partApply, member},
		},
		{
			name: "what is applied before", trip: put(209, 210),
			e: evidence{own: Story{
				Append: stamp(3, 4), Persist: disk(4, 6, 1, 1), Commit: stamp(1, 7), Apply: stamp(207, 208),
				Applied: []tracing.Stamp{stamp(107, 206), stamp(2, 106)},
			}},
			parts: "receive 1 queue 1 propose 1 replicate 1 write 1 fsync 1 quorum 1 apply 99 commit 1 apply 99 commit 1 " +
				"apply 1 reply 2",
			blame: culprit{partApply, member},
		},
		{
			name: "commit: nobody knows what apply did", trip: put(209, 210),
			e: evidence{own: Story{
				Append: stamp(3, 4), Persist: disk(4, 6, 1, 1), Commit: stamp(1, 7), Apply: stamp(207, 208),
			}},
			parts: "receive 1 queue 1 propose 1 replicate 1 write 1 fsync 1 quorum 1 commit 200 apply 1 reply 2",
			blame: culprit{partCommit, member},
		},
		{
			name: "propose's queue", trip: tracing.Trip{
				Arrived: ms(0), Queued: ms(1), Taken: ms(101), Handed: ms(102), Done: ms(109), Ended: ms(110), Term: 2, Index: 7,
			},
			e: evidence{own: Story{
				Append: stamp(102, 103), Persist: disk(103, 105, 1, 1), Commit: stamp(1, 106), Apply: stamp(107, 108),
			}},
			parts: "receive 1 queue 100 propose 1 replicate 1 write 1 fsync 1 quorum 1 commit 1 apply 1 reply 2",
			blame: culprit{partQueue, member},
		},
		{
			name: "the way from a follower to the leader", trip: put(409, 410),
			e: evidence{
				own: Story{Append: from(2, 403, 404), Persist: disk(404, 406, 1, 1), Commit: stamp(1, 405), Apply: stamp(407, 408)},
				others: []Story{{
					Member: 2, Append: stamp(900, 901), Persist: disk(901, 903, 1, 1), Commit: stamp(2, 904),
					Acks: []tracing.Stamp{from(3, 850, 904)},
				}},
			},
			parts: "receive 1 queue 1 propose 1 forward 400 replicate 1 write 1 fsync 1 commit 1 apply 1 reply 2",
			blame: culprit{blameNetwork, second},
		},
		{
			name: "a leader of etcd's", trip: put(409, 410),
			e: evidence{own: Story{
				Append: from(2, 403, 404), Persist: disk(404, 406, 1, 1), Commit: stamp(1, 405), Apply: stamp(407, 408),
			}},
			parts: "receive 1 queue 1 propose 1 forward 400 replicate 1 write 1 fsync 1 commit 1 apply 1 reply 2",
			blame: culprit{partForward, second},
		},
		{
			name: "the leader's own turn", trip: put(409, 410),
			e: evidence{
				own:    Story{Append: from(2, 403, 404), Persist: disk(404, 406, 1, 1), Commit: stamp(1, 405), Apply: stamp(407, 408)},
				others: []Story{{Member: 2, Append: stamp(900, 1201), Persist: disk(1201, 1203, 1, 1), Commit: stamp(2, 1204)}},
			},
			parts: "receive 1 queue 1 propose 1 forward 400 replicate 1 write 1 fsync 1 commit 1 apply 1 reply 2",
			blame: culprit{partReplicate, second},
		},
		{
			name: "a leader that was paused", trip: put(409, 410),
			e: evidence{
				own: Story{Append: from(2, 403, 404), Persist: disk(404, 406, 1, 1), Commit: stamp(1, 405), Apply: stamp(407, 408)},
				others: []Story{{
					Member: 2, Append: stamp(900, 901), Persist: disk(901, 903, 1, 1), Felt: true, Pauses: []tracing.Stamp{stamp(500, 890)},
				}},
			},
			parts: "receive 1 queue 1 propose 1 forward 400 replicate 1 write 1 fsync 1 commit 1 apply 1 reply 2",
			blame: culprit{blameLeader, second},
		},
		{
			name: "the disk of the leader, asked of a follower", trip: put(309, 310),
			e: evidence{
				own: Story{Append: from(2, 4, 5), Persist: disk(5, 7, 1, 1), Commit: stamp(1, 306), Apply: stamp(307, 308)},
				others: []Story{{
					Member: 2, Append: stamp(900, 901), Persist: disk(901, 1203, 1, 295), Commit: stamp(2, 1203),
					Acks: []tracing.Stamp{from(1, 850, 910)},
				}},
			},
			parts: "receive 1 queue 1 propose 1 forward 1 replicate 1 write 1 fsync 1 quorum 299 commit 1 apply 1 reply 2",
			blame: culprit{partFsync, second},
		},
		{
			name: "the leader tells of the commit late", trip: put(309, 310),
			e: evidence{
				own: Story{Append: from(2, 4, 5), Persist: disk(5, 7, 1, 1), Commit: stamp(1, 306), Apply: stamp(307, 308)},
				others: []Story{{
					Member: 2, Append: stamp(900, 901), Persist: disk(901, 903, 1, 1), Commit: stamp(2, 905),
					Acks: []tracing.Stamp{from(3, 850, 905)},
				}},
			},
			parts: "receive 1 queue 1 propose 1 forward 1 replicate 1 write 1 fsync 1 quorum 299 commit 1 apply 1 reply 2",
			blame: culprit{blameNetwork, second},
		},
		{
			name: "refused before it had a place", trip: tracing.Trip{Arrived: ms(0), Ended: ms(120), Code: 14},
			parts: "receive 120", blame: culprit{partReceive, member},
		},
		{
			name: "no stage has to do with it", trip: tracing.Trip{Arrived: ms(0), Ended: ms(120)},
			parts: "handler 120", blame: culprit{partHandler, member},
		},
		{
			name:  "no outcome",
			trip:  tracing.Trip{Arrived: ms(0), Queued: ms(1), Taken: ms(2), Handed: ms(3), Ended: ms(7003), Code: 14},
			parts: "receive 1 queue 1 propose 1 consensus 7000", blame: culprit{partConsensus, member},
		},
		{
			name: "a failed outcome", trip: tracing.Trip{
				Arrived: ms(0), Queued: ms(1), Taken: ms(2), Handed: ms(3), Done: ms(703), Ended: ms(704), Code: 14,
			},
			parts: "receive 1 queue 1 propose 1 consensus 700 reply 1", blame: culprit{partConsensus, member},
		},
		{
			name: "all stamps are gone", trip: put(209, 210),
			parts: "receive 1 queue 1 propose 1 consensus 206 reply 1", blame: culprit{partConsensus, member},
		},
		{
			name: "the disk's stamp is gone", trip: put(209, 210),
			e:     evidence{own: Story{Append: stamp(3, 4), Commit: stamp(1, 9), Apply: stamp(207, 208)}},
			parts: "receive 1 queue 1 propose 1 replicate 1 consensus 203 apply 1 reply 2", blame: culprit{partConsensus, member},
		},
		{
			name: "the commit's stamp is gone", trip: put(209, 210),
			e:     evidence{own: Story{Append: stamp(3, 4), Persist: disk(4, 6, 1, 1), Apply: stamp(207, 208)}},
			parts: "receive 1 queue 1 propose 1 replicate 1 write 1 fsync 1 consensus 201 apply 1 reply 2",
			blame: culprit{partConsensus, member},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.e.self, c.e.beat = member, 100*time.Millisecond
			check(t, c.e, c.trip, c.parts, c.blame)
		})
	}
}

func check(t *testing.T, e evidence, trip tracing.Trip, parts string, blame culprit) {
	t.Helper()
	e.trip = &trip
	pieces := way(&trip, &e.own)
	text := ""
	for _, p := range pieces {
		text += fmt.Sprintf(" %s %g", p.name, float64(p.to-p.from)/1e6)
	}
	if text != " "+parts {
		t.Errorf("parts\n got%s\nwant %s", text, parts)
	}
	if got, _ := e.verdict(pieces); got != blame {
		t.Errorf("blamed %v, want %v", got, blame)
	}
}

func TestVerdictOfReads(t *testing.T) {
	const member, leader = 1, 2
	read := func(asked, confirmed, published, admitted, read, ended float64) tracing.Trip {
		return tracing.Trip{
			Method: "/etcdserverpb.KV/Range", Arrived: ms(0), Joined: ms(1), Asked: ms(asked), Confirmed: ms(confirmed),
			Published: ms(published), Admitted: ms(admitted), Read: ms(read), Ended: ms(ended), Round: 7, ReadIndex: 9,
		}
	}
	late := func(fsync float64) Story {
		return Story{
			Append: from(leader, 1, 4), Persist: disk(4, 5+fsync, 1, fsync), Commit: stamp(1, 9), Apply: stamp(203, 205),
		}
	}
	for _, c := range []struct {
		name  string
		e     evidence
		trip  tracing.Trip
		parts string
		blame culprit
	}{
		{
			name: "the way to the leader", trip: read(2, 203, 204, 204, 205, 206),
			e: evidence{
				leader: leader, own: Story{Round: stamp(2, 203)},
				others: []Story{{Member: leader, Round: from(member, 900, 903)}},
			},
			parts: "receive 1 barrier 202 catchup 1 read 1 reply 1", blame: culprit{blameNetwork, leader},
		},
		{
			name: "the leader's quorum", trip: read(2, 203, 204, 204, 205, 206),
			e: evidence{
				leader: leader, own: Story{Round: stamp(2, 203)},
				others: []Story{{Member: leader, Round: from(member, 900, 1099)}},
			},
			parts: "receive 1 barrier 202 catchup 1 read 1 reply 1", blame: culprit{partQuorum, leader},
		},
		{
			name: "a leader that cannot be asked", trip: read(2, 203, 204, 204, 205, 206),
			e:     evidence{leader: leader, own: Story{Round: stamp(2, 203)}},
			parts: "receive 1 barrier 202 catchup 1 read 1 reply 1", blame: culprit{partBarrier, leader},
		},
		{
			name: "the quorum, on the leader", trip: read(2, 203, 204, 204, 205, 206),
			e:     evidence{leader: member, own: Story{Round: stamp(2, 203)}},
			parts: "receive 1 barrier 202 catchup 1 read 1 reply 1", blame: culprit{partQuorum, member},
		},
		{
			name: "before its round", trip: read(200, 203, 204, 204, 205, 206),
			e:     evidence{leader: leader, own: Story{Round: stamp(200, 203)}},
			parts: "receive 1 barrier 202 catchup 1 read 1 reply 1", blame: culprit{partBarrier, member},
		},
		{
			name: "no round's end", trip: tracing.Trip{Arrived: ms(0), Joined: ms(1), Ended: ms(7001), Code: 14},
			e:     evidence{leader: leader},
			parts: "receive 1 barrier 7000", blame: culprit{partBarrier, leader},
		},
		{
			name: "behind, for whatever reason", trip: read(2, 3, 204, 204, 205, 206),
			parts: "receive 1 barrier 2 catchup 201 read 1 reply 1", blame: culprit{partCatchup, member},
		},
		{
			name: "behind because of the disk", trip: read(2, 3, 204, 204, 205, 206),
			e:     evidence{catch: late(190)},
			parts: "receive 1 barrier 2 catchup 201 read 1 reply 1", blame: culprit{partFsync, member},
		},
		{
			name: "admission", trip: read(2, 3, 4, 204, 205, 206),
			parts: "receive 1 barrier 2 catchup 1 admission 200 read 1 reply 1", blame: culprit{partAdmission, member},
		},
		{
			name: "reading, serializable", trip: tracing.Trip{Arrived: ms(0), Admitted: ms(1), Read: ms(201), Ended: ms(202)},
			parts: "admission 1 read 200 reply 1", blame: culprit{partRead, member},
		},
		{
			name: "the answer", trip: tracing.Trip{Arrived: ms(0), Read: ms(1), Ended: ms(202)},
			parts: "read 1 reply 201", blame: culprit{partReply, member},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.e.self, c.e.beat = member, 100*time.Millisecond
			check(t, c.e, c.trip, c.parts, c.blame)
		})
	}
}
