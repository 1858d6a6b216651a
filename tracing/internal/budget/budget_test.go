package budget

import (
	"math/rand/v2"
	"testing"
	"time"
)

// Work that waits whenever it must rest takes its share, whatever its size and rhythm. RestMax forgives larger work.
func TestWorkTakesItsShareOfTheScarcerResource(t *testing.T) {
	const span = 10 * time.Minute
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		cores := 0.01 + 4*random.Float64()*random.Float64()
		b, unitMax := New(cores, 0), RestMax/Parts
		var cpu, link, scarcer time.Duration
		for now := time.Duration(0); now < span; now += b.Rest(Examine, int64(now)) {
			cpuTime := time.Duration(random.Int64N(int64(unitMax)))
			linkTime := time.Duration(random.Int64N(int64(unitMax)))
			b.Charge(Examine, Cost{
				CPU:   time.Duration(float64(cpuTime) * cores),
				Bytes: int(linkTime.Seconds() * NarrowLinkBytesPerSecond), Transfer: time.Second,
			}, int64(now))
			cpu, link, scarcer = cpu+cpuTime, link+linkTime, scarcer+max(cpuTime, linkTime)
			now += time.Duration(random.Int64N(int64(10 * time.Millisecond)))
		}
		if allowed := (span + Burst + RestMax) / Parts; max(cpu, link) > allowed || scarcer < span/Parts {
			t.Errorf("seed %d: %v of the CPU and %v of the link, of %v allowed", seed, cpu, link, allowed)
		}
	}
}

func TestFastLinkIsChargedForItsTimeAndALongOneForItsBytes(t *testing.T) {
	for name, c := range map[string]Cost{
		"fast": {Bytes: 1 << 20, Transfer: 10 * time.Millisecond},
		"long": {Bytes: NarrowLinkBytesPerSecond / 100, Transfer: time.Second},
	} {
		b := New(1, -int64(Burst))
		b.Pause(Survey, 1, -1) // empties the account at the time 0
		b.Charge(Survey, c, 0)
		if rest := b.Rest(Survey, 0); rest != time.Second {
			t.Errorf("%s link: rests for %v", name, rest)
		}
	}
}

func TestDebtIsBoundedAndStaysWithItsUse(t *testing.T) {
	b := New(0.01, 0)
	b.Charge(Examine, Cost{CPU: time.Minute}, 0)
	b.Pause(Survey, time.Hour, 0)
	if b.Rest(Examine, 0) != RestMax || b.Rest(Survey, 0) != RestMax || b.Low(Respond, 0) {
		t.Errorf("the accounts are at zero at %v", b.paid)
	}
	if !b.Low(Examine, int64(RestMax)) || b.Low(Examine, int64(2*RestMax)) {
		t.Error("a Use must be low until it has saved up for one rest")
	}
}

func TestIdleTimeSavesUpOneBurstOnly(t *testing.T) {
	b, now := New(1, 0), int64(time.Hour)
	b.Charge(Examine, Cost{CPU: (Burst + time.Second) / Parts}, now)
	if rest := b.Rest(Examine, now); rest != time.Second {
		t.Errorf("rests for %v", rest)
	}
}

func TestSlowQueryEndsTheBurst(t *testing.T) {
	for _, transfer := range []time.Duration{SlowTransfer - 1, SlowTransfer} {
		b := New(1, 0)
		b.Charge(Examine, Cost{Bytes: 100, Transfer: transfer}, 0)
		if low := b.Low(Examine, 0); low != (transfer == SlowTransfer) || b.Rest(Examine, 0) > 0 {
			t.Errorf("after a query of %v: low %t, rests for %v", transfer, low, b.Rest(Examine, 0))
		}
	}
}
