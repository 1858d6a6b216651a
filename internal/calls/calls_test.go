package calls

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

const second = int64(time.Second)

func TestRecordDescribesOnlyItsInterval(t *testing.T) {
	var r Recorder
	stall := func(from, to int64) {
		r.Writes.Add(to - from)
		r.Add(Label{Outcome: Slow}, from, to)
		r.Add(Label{Judged, "fsync", "m1"}, from, to)
	}
	stall(0, 9*second)
	earlier := r.Read(10*second, time.Second)
	const quiet = "Calls in the last 1 s: 0; none failed or took over 1 s in the server."
	if got := r.Read(11*second, time.Second).Since(earlier); got.String() != quiet || got.Troubled() {
		t.Errorf("got %q", got)
	}
	stall(20*second, 24*second)
	stall(30*second, 32*second)
	r.Reads.Add(0)
	r.Add(Label{Outcome: Refused}, 35*second, 35*second)
	got := r.Read(40*second, time.Second).Since(earlier)
	const want = "Calls in the last 30 s: 3; 2 were slow (up to 4 s in the server, mostly fsync on m1, " +
		"most recently 8 s ago); " +
		"1 was refused (most recently 5 s ago)."
	if got.String() != want || got.Total(Slow).Bursts != 2 {
		t.Errorf("got %q in %v bursts", got, got.Total(Slow).Bursts)
	}
}

// For calls that end seconds apart, merging peaks may overstate the longest, but never understates it.
func TestRecordAgreesWithAListOfAllCalls(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var r Recorder
		var earlier Record
		var now int64
		var longest, sum float64
		first := rng.IntN(100)
		for i := range 100 {
			if i == first {
				earlier, longest, sum = r.Read(now+1, 0), 0, 0
			}
			took := rng.Int64N(second) + int64(seed%2)*int64(100-i)*second/10
			now += 2*second + rng.Int64N(second)
			r.Add(Label{Outcome: Slow}, now-took, now)
			longest, sum = max(longest, time.Duration(took).Seconds()), sum+time.Duration(took).Seconds()
		}
		g := r.Read(now+second, 0).Since(earlier).Total(Slow)
		if g.Count != float64(100-first) || math.Abs(g.Seconds-sum) > 1e-6 || math.Abs(g.Age-1) > 1e-6 ||
			g.Longest() < longest || g.Longest() > 2*longest || len(g.Peaks) > peaksMax {
			t.Fatalf("seed %d: got %+v, want %d calls of up to %v", seed, g, 100-first, longest)
		}
	}
}

func TestPrefixHasAtMostTwoLevels(t *testing.T) {
	for key, want := range map[string]string{
		"user:1": "user:", "/registry/pods/a/b": "/registry/pods/", "a/b": "a/", "/a": "/a", "": "",
	} {
		if got := Prefix(key); got != want {
			t.Errorf("%q has the prefix %q, want %q", key, got, want)
		}
	}
}

// The comparison of the releases' output cannot check these keys, because only a troubled member prints them.
func TestTroubledRecordKeepsItsReleasedJSON(t *testing.T) {
	const released = `{"seconds":60,"n":9,"slow_above_s":0.1,"groups":[{"outcome":"judged","name":"fsync",` +
		`"where":"m1","n":2,"seconds":3,"bursts":1,"age_s":5,"peaks":[{"age_s":6,"seconds":2}]}]}`
	var record Record
	if err := json.Unmarshal([]byte(released), &record); err != nil {
		t.Fatal(err)
	}
	got, err := json.Marshal(record)
	if err != nil || string(got) != released {
		t.Errorf("got %s, %v\nwant %s", got, err, released)
	}
}

func TestLateVerdictsOfEarlierCallsAreDropped(t *testing.T) {
	var r Recorder
	for range 2 {
		r.Add(Label{Outcome: Slow}, 0, 9*second)
	}
	earlier := r.Read(10*second, time.Second)
	r.Add(Label{Judged, "network", "m1"}, 0, 9*second)
	r.Add(Label{Judged, "fsync", "m1"}, 0, 9*second)
	if got := r.Read(11*second, time.Second).Since(earlier); got.Troubled() {
		t.Errorf("got %+v", got.Groups)
	}
	r.Add(Label{Outcome: Slow}, 10*second, 12*second)
	r.Add(Label{Judged, "fsync", "m1"}, 10*second, 12*second)
	got := r.Read(13*second, time.Second).Since(earlier).Total(Judged)
	if got.Name != "fsync" || got.Count != 1 || got.Seconds != 2 {
		t.Errorf("beside a new call: got %+v", got)
	}
}

func TestRejectionsOfAllMembersGiveTheCommonestReasonAndNoGroup(t *testing.T) {
	var sum Record
	for _, reason := range []Reason{TooLarge, Malformed, Malformed} {
		var r Recorder
		r.Unserved.Add(1)
		r.Add(Label{Outcome: Rejected, Name: string(reason)}, second, second)
		sum.Merge(r.Read(3*second, time.Second))
	}
	const want = "Calls in the last 3 s: 3; 3 were rejected (mostly: malformed request, most recently 2 s ago)."
	if sum.String() != want || sum.Groups != nil || sum.Count != 0 {
		t.Errorf("got %q with %v", sum, sum.Groups)
	}
}
