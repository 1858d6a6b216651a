package lease

import (
	"testing"

	"sluice/tests/testkit/buckets"
)

func TestNextKeyFindsTheFirstKeyFromAPoint(t *testing.T) {
	s := load(t, buckets.New())
	for id := range int64(2) {
		if _, err := s.Grant(id+1, 60); err != nil {
			t.Fatal(err)
		}
	}
	s.Attach(1, "b")
	s.Attach(1, "d")
	for _, next := range []func(int64, string) (string, bool){s.NextKey, s.Publish().NextKey} {
		for _, c := range []struct {
			id         int64
			from, want string
		}{{1, "", "b"}, {1, "b", "b"}, {1, "b\x00", "d"}, {1, "e", ""}, {2, "", ""}, {3, "", ""}} {
			if got, ok := next(c.id, c.from); got != c.want || ok != (c.want != "") {
				t.Errorf("lease %d from %q: got %q, %t; want %q", c.id, c.from, got, ok, c.want)
			}
		}
	}
}
