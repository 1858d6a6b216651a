package mvcc

import (
	"fmt"
	"testing"
)

func TestPagesFillInAnyKeyOrder(t *testing.T) {
	const keys = 4096
	for name, nth := range map[string]func(i int) int{
		"rising":  func(i int) int { return i },
		"falling": func(i int) int { return keys - i },
		"falling after a full page": func(i int) int {
			if i < pageKeysMax {
				return i
			}
			return 2*keys - i
		},
		"from both ends": func(i int) int {
			if i%2 == 0 {
				return i
			}
			return 2*keys - i
		},
		"rising runs in falling order": func(i int) int { return 2*keys - i/pageKeysMax*pageKeysMax + i%pageKeysMax },
	} {
		t.Run(name, func(t *testing.T) {
			mem := newMemory()
			s, err := Load(mem.snapshot(), mem, Config{}, newLeases())
			if err != nil {
				t.Fatal(err)
			}
			for i := range keys {
				mustPut(t, s, fmt.Sprintf("k%06d", nth(i)), "v")
			}
			v := s.Publish(mem.snapshot())
			if perPage := keys / v.tree.Len(); v.Keys() != keys || perPage < pageKeysMax/3 {
				t.Errorf("%d keys in %d pages", v.Keys(), v.tree.Len())
			}
		})
	}
}
