package fleet

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestSearchFindsTheCapacityWithinATenth(t *testing.T) {
	for _, capacity := range []int{0, 1, 7, 430, 999, 1000, 1001, 5200, 17_000, NodesMax - 1} {
		var tried []int
		most, ceiling, err := search(1000, NodesMax, func(nodes int) (bool, error) {
			if slices.Contains(tried, nodes) || nodes < 1 {
				t.Fatalf("capacity %d: tried %d after %v", capacity, nodes, tried)
			}
			tried = append(tried, nodes)
			return nodes <= capacity, nil
		})
		if err != nil || ceiling != "" || most > capacity || resolution*float64(most) < float64(capacity) {
			t.Errorf("capacity %d: found %d, %q, %v", capacity, most, ceiling, err)
		}
		if len(tried) > 12 {
			t.Errorf("capacity %d took the trials %v", capacity, tried)
		}
	}
}

func TestSearchSaysWhatElseEndedIt(t *testing.T) {
	upTo := func(limit int, err error) func(int) (bool, error) {
		return func(nodes int) (bool, error) {
			if nodes > limit {
				return false, err
			}
			return true, nil
		}
	}
	if most, ceiling, err := search(1000, 3000, upTo(NodesMax, nil)); most != 3000 || ceiling == "" || err != nil {
		t.Errorf("on a small disk: %d, %q, %v", most, ceiling, err)
	}
	full := noRoom{errors.New("near the quota\nremedy")}
	most, ceiling, err := search(1000, NodesMax, upTo(3000, full))
	if most < 2700 || !strings.HasSuffix(ceiling, "near the quota") || err != nil {
		t.Errorf("under a quota: %d, %q, %v", most, ceiling, err)
	}
	broken := errors.New("broken")
	if most, _, err := search(1000, NodesMax, upTo(3000, broken)); most != 2000 || !errors.Is(err, broken) {
		t.Errorf("after an error: %d, %v", most, err)
	}
}

func TestConfirmationGoesDownUntilATrialPasses(t *testing.T) {
	for capacity, want := range map[int]int{2000: 1000, 850: 810, 0: 0} {
		if got, err := confirm(1000, func(nodes int) (bool, error) { return nodes <= capacity, nil }); got != want {
			t.Errorf("capacity %d: confirmed %d, want %d: %v", capacity, got, want, err)
		}
	}
}
