package stalls

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	memberCount = 3
	warmUp      = 2 * time.Second

	randomStall = 300 * time.Millisecond
	randomTurn  = 20 * randomStall

	// singleMargin is the load before and after a single stall.
	singleMargin = 300 * time.Millisecond
)

// stall is a time in which one volume serves nothing. Role 0 is the member that leads when the turn begins.
type stall struct {
	role       int
	at, length time.Duration
}

// schedule is the length of a turn and its stalls, in order of their start.
type schedule struct {
	length time.Duration
	stalls []stall
}

// randomSchedule places each volume's stall uniformly in a turn, independently of the others'.
func randomSchedule(seed uint64, pair int) schedule {
	s := schedule{length: randomTurn}
	random := rand.New(rand.NewPCG(seed, uint64(pair)))
	for role := range memberCount {
		at := time.Duration(random.Int64N(int64(randomTurn - randomStall)))
		s.stalls = append(s.stalls, stall{role, at, randomStall})
	}
	slices.SortFunc(s.stalls, func(a, b stall) int { return cmp.Compare(a.at, b.at) })
	return s
}

func singleSchedule(role int, length time.Duration) schedule {
	return schedule{length + 2*singleMargin, []stall{{role, singleMargin, length}}}
}

// withoutQuorum returns for how long a majority of the volumes stalls, to the millisecond.
func (s schedule) withoutQuorum() (total time.Duration) {
	for now := time.Duration(0); now < s.length; now += time.Millisecond {
		stalled := 0
		for _, st := range s.stalls {
			if st.at <= now && now < st.at+st.length {
				stalled++
			}
		}
		if stalled > memberCount/2 {
			total += time.Millisecond
		}
	}
	return total
}
