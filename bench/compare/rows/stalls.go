package rows

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/launch/volumes"
	"sluice/bench/stats"
)

const stallsAbout = `Measures the latency of three members whose volumes stall independently, on Sluice and on etcd ` +
	`3.7.4. --control takes the place of etcd. --pairs counts the turns with random stalls; fewer than the default ` +
	`give no interval. Needs root, Linux and a quiet machine. See go doc ./bench/compare/rows.`

const (
	stallingMembers = 3
	randomStall     = 300 * time.Millisecond
	randomTurn      = 20 * randomStall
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
	for role := range stallingMembers {
		at := time.Duration(random.Int64N(int64(randomTurn - randomStall)))
		s.stalls = append(s.stalls, stall{role, at, randomStall})
	}
	slices.SortFunc(s.stalls, func(a, b stall) int { return cmp.Compare(a.at, b.at) })
	return s
}

// withoutQuorum returns the share of a random turn in which at least two of its three stalls overlap.
func (s schedule) withoutQuorum() float64 {
	overlap := func(a, b int) time.Duration { return max(0, s.stalls[a].at+randomStall-s.stalls[b].at) }
	return (overlap(0, 1) + overlap(1, 2) - overlap(0, 2)).Seconds() / s.length.Seconds()
}

func compareStalls(c *compare.Comparison) {
	c.Pairs = stats.IntervalRoundsMin
	only := c.Flags.String("only", "", "comma-separated `scenarios`: random, 600ms, 2s or 30s (default all)")
	seed := c.Flags.Uint64("seed", 1, "`seed` of the random stalls")
	c.Flags.BoolVar(&c.Together, "together", false, "run the two turns of a pair at once")
	c.Parse("alone")
	c.Alone = c.Control != ""
	models := map[string]*volumes.Model{} // by server
	cluster := &compare.Cluster{
		Members: stallingMembers, Kept: true,
		Prepare: func(server launch.Server, c *launch.Cluster) error {
			for i, d := range c.Members {
				d.Dir = filepath.Join(models[server.Name].Dir(i), filepath.Base(c.Dir))
			}
			return nil
		},
		Fill: func(t *compare.Trial) {
			grantAll(t, 1, stallingMembers, 24*60*60) // an idle cluster gets no renewals
			runTurn(t, nil, schedule{length: 2 * time.Second})
		},
	}
	rows := []compare.Row{{
		Name: "random", About: "each volume stalls for 300 ms, a twentieth of the time", Cluster: cluster,
		Script: func(t *compare.Trial) {
			s := randomSchedule(*seed, t.Pair)
			runTurn(t, models[t.Server.Name], s).addFigures(t)
			t.AddPooled("two volumes stalled together, % of the time", 100*s.withoutQuorum(), mean)
		},
	}}
	single := func(length time.Duration, pairs int) {
		for role, name := range []string{leader: "leader", follower: "follower"} {
			s := schedule{length + 2*singleMargin, []stall{{role, singleMargin, length}}}
			rows = append(rows, compare.Row{
				Name: fmt.Sprint(length, "-", name), About: "its volume stalls once in each turn", Cluster: cluster, Pairs: pairs,
				Script: func(t *compare.Trial) { runTurn(t, models[t.Server.Name], s).addFigures(t) },
			})
		}
	}
	single(600*time.Millisecond, 3)
	single(2*time.Second, 1)
	single(30*time.Second, 1)
	rows = c.Select(rows, *only, "scenario")
	for _, server := range c.Servers() {
		model, err := volumes.Mount("standard", c.Dir, stallingMembers)
		c.Check(err)
		c.Cleanup(model.Unmount)
		models[server.Name] = model
	}
	c.Compare(rows...)
}
