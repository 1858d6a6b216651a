package memory

import (
	"errors"
	"maps"
	"math"
	"strings"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"sluice/runtime/settings"
)

const mib = 1 << 20

func TestSplit(t *testing.T) {
	type given = map[string]int64
	for _, c := range []struct {
		name                        string
		limit                       Limit
		given                       given
		cache, read, heap, response int64 // MiB
		warning                     string
	}{
		{name: "no limit", cache: 8, read: 256},
		{name: "no limit, large cache", given: given{"value-cache-bytes": 1 << 40}, cache: 1 << 20, read: 256},
		{name: "smallest", limit: Given(64 * mib), cache: 10, read: 5, heap: 30, response: 20},
		{name: "small", limit: Given(300 * mib), cache: 61, read: 30, heap: 185, response: 120},
		{name: "above all defaults", limit: Given(8192 * mib), cache: 1024, read: 256, heap: 6128, response: 3576},
		{name: "soft", limit: Limit{Bytes: 300 * mib}, cache: 61, read: 30, heap: 185},
		{
			name: "soft below hard", limit: Limit{Bytes: 300 * mib, Hard: 1024 * mib},
			cache: 61, read: 30, heap: 185, response: 440,
		}, {
			name: "detected and too small", limit: Limit{Bytes: 20 * mib, Source: "cgroup", Hard: 20 * mib},
			cache: 10, read: 5, heap: 30, response: 20, warning: "cgroup limit of 20MiB is too small",
		}, {
			name: "larger cache that fits", limit: Given(300 * mib), given: given{"value-cache-bytes": 100 * mib},
			cache: 100, read: 30, heap: 146, response: 120,
		}, {
			name: "no cache", limit: Given(300 * mib), given: given{"value-cache-bytes": -1},
			read: 30, heap: 246, response: 120,
		}, {
			name: "cache that does not fit", limit: Given(300 * mib), given: given{"value-cache-bytes": 1024 * mib},
			cache: 1024, read: 30, heap: 61, response: 120, warning: "value-cache-bytes=1GiB (its share is 61MiB)",
		}, {
			name: "no overflow", limit: Given(300 * mib), given: given{"read-budget-bytes": math.MaxInt64},
			cache: 61, read: math.MaxInt64 / mib, heap: 185, response: 120, warning: "read-budget-bytes=",
		},
	} {
		p := Split(c.limit, c.given)
		got := [...]int64{p.Bytes(ValueCache) / mib, p.Bytes(ReadBudget) / mib, p.Heap / mib, p.ResponseBytes / mib}
		if want := [...]int64{c.cache, c.read, c.heap, c.response}; got != want {
			t.Errorf("%s: cache, read budget, heap and response are %v MiB, want %v", c.name, got, want)
		}
		warnings := strings.Join(p.Warnings, "\n")
		if !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%s: warnings %q, want %q", c.name, warnings, c.warning)
		}
		for name := range maps.Keys(c.given) {
			if n, ok := p.Derived[name]; ok {
				t.Errorf("%s: %s was replaced with %d", c.name, name, n)
			}
		}
	}
}

func TestOnlyAHardLimitBoundsPendingWrites(t *testing.T) {
	for _, c := range []struct {
		limit         Limit
		given         map[string]int64
		writes, bytes int64 // 0: not derived
	}{
		{limit: Limit{}},
		{limit: Limit{Bytes: 300 * mib}},
		{limit: Given(64 * mib), writes: 960, bytes: 15 * mib},
		{limit: Given(300 * mib), writes: 5856, bytes: 90 * mib},
		{limit: Given(300 * mib), given: map[string]int64{waitingSetting: 0}, bytes: 90 * mib},
		{limit: Given(12 << 30), writes: 257_664, bytes: 4026 * mib},
		{limit: Given(13 << 30), writes: 279_168},
		{limit: Given(49 << 30)},
	} {
		derived := Split(c.limit, c.given).Derived
		writes, bytes := derived[waitingSetting], derived[waitingBytesSetting]
		if writes != c.writes || bytes != c.bytes {
			t.Errorf("%+v: %d writes and %d bytes", c, writes, bytes)
		}
	}
}

func TestEveryLimitGivesValidSettingsThatFit(t *testing.T) {
	for limit := int64(LimitMin); limit > 0; limit += limit / 7 {
		p := Split(Given(limit), nil)
		var inHeap int64
		for _, s := range p.Shares {
			if s.Bytes <= 0 {
				t.Fatalf("limit %d: %s gets nothing", limit, s.Owner)
			}
			if s.Owner != ValueCache {
				inHeap += s.Bytes * s.Copies
			}
		}
		fairQueue := 4 * p.Bytes(ProposeQueue)
		if p.Heap+p.Bytes(ValueCache) >= limit || inHeap-fairQueue > p.Heap/10*6 || inHeap > p.Heap/10*8 ||
			len(p.Warnings) > 0 {
			t.Fatalf("limit %d: the owners take %d of the heap: %+v", limit, inHeap, p)
		}
		for name, n := range p.Derived {
			if low, high := settings.MustLookup(name).Bounds(); n < max(low, 1) || n > high {
				t.Fatalf("limit %d: %s=%d is out of bounds", limit, name, n)
			}
		}
	}
}

func TestDetectTakesTheSmallerLimit(t *testing.T) {
	const none = math.MaxInt64
	unreadable := errors.New("unreadable")
	for _, c := range []struct {
		cgroup  uint64
		err     error
		goLimit int64
		want    Limit
	}{
		{0, memlimit.ErrNoLimit, none, Limit{}},
		{0, memlimit.ErrNoCgroup, none, Limit{}},
		{0, memlimit.ErrCgroupsNotSupported, 200, Limit{200, "GOMEMLIMIT", 0}},
		{0, unreadable, 200, Limit{200, "GOMEMLIMIT", 0}},
		{math.MaxUint64, nil, none, Limit{}},
		{300, nil, none, Limit{300, "cgroup", 300}},
		{300, nil, 400, Limit{300, "cgroup", 300}},
		{300, nil, 200, Limit{200, "GOMEMLIMIT", 300}},
	} {
		got, err := detect(func() (uint64, error) { return c.cgroup, c.err }, c.goLimit)
		if got != c.want || (err != nil) != errors.Is(c.err, unreadable) {
			t.Errorf("%+v: got %+v, %v", c, got, err)
		}
	}
}

func TestUnsyncedEntriesFitTheAppendBacklog(t *testing.T) {
	small := Split(Given(128*mib), nil)
	if got := small.Derived[unsyncedSetting]; got != small.Bytes(PeerQueues) || small.Ceilings[unsyncedSetting] != got {
		t.Errorf("%d unsynced bytes in a backlog of %d", got, small.Bytes(PeerQueues))
	}
	if n, derived := Split(Given(4<<30), nil).Derived[unsyncedSetting]; derived {
		t.Errorf("a large limit has changed the default to %d", n)
	}
	if n, derived := Split(Given(128*mib), map[string]int64{unsyncedSetting: 0}).Derived[unsyncedSetting]; derived {
		t.Errorf("the limit has changed an explicit 0 to %d", n)
	}
	warnings := Split(Given(128*mib), map[string]int64{unsyncedSetting: 256 * mib}).Warnings
	if len(warnings) != 1 || !strings.Contains(warnings[0], "raft-unsynced-bytes=256MiB") {
		t.Errorf("got the warnings %q for a value above the limit", warnings)
	}
}
