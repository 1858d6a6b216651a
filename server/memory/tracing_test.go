package memory

import "testing"

func TestTracingTakesItsMemoryFromTheValueCache(t *testing.T) {
	for limit := int64(LimitMin); limit < 4<<30; limit += limit / 7 {
		without, p := Split(Given(limit), nil), Split(Given(limit), nil)
		p.AddTracing(0)
		moved := 2 * p.Bytes(Tracing)
		if moved <= 0 || p.Bytes(ValueCache) != without.Bytes(ValueCache)-moved || p.Heap != without.Heap+moved ||
			p.Derived[cacheSetting] != p.Bytes(ValueCache) || len(p.Warnings) > 0 {
			t.Fatalf("limit %d: %+v", limit, p)
		}
		without.AddTracing(limit / 4)
		if len(without.Warnings) == 0 || without.Bytes(ValueCache) <= 0 {
			t.Fatalf("limit %d, with a queue of a quarter of that: %+v", limit, without)
		}
	}
}
