package shapes

import (
	"slices"
	"testing"

	"sluice/bench/command/flags"
)

func TestMarksFollowTheRules(t *testing.T) {
	costs := func(atN, at10N float64) [sizes]cost { return [sizes]cost{{micros: atN}, {micros: at10N}} }
	for name, c := range map[string]struct {
		result
		want []string
	}{
		"equal and doubled":    {result{sluice: costs(1, 2), etcd: costs(1, 2)}, nil},
		"costlier at N":        {result{sluice: costs(2, 1), etcd: costs(1.9, 5)}, []string{markCostlier}},
		"costlier at 10 N":     {result{sluice: costs(1, 2), etcd: costs(5, 1.9)}, []string{markCostlier}},
		"grows less than etcd": {result{sluice: costs(1, 2.1), etcd: costs(5, 50)}, []string{markGrows}},
		"grows with its job":   {result{shape{Load: load{grows: true}}, costs(1, 10), costs(5, 50)}, nil},
		"costlier, job grows":  {result{shape{Load: load{grows: true}}, costs(1, 10), costs(5, 9)}, []string{markCostlier}},
		"both":                 {result{sluice: costs(1, 9), etcd: costs(2, 2)}, []string{markCostlier, markGrows}},
	} {
		if got := c.marks(); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestCheapestAttemptCounts(t *testing.T) {
	if got := (cost{}).cheaper(cost{3, 30}).cheaper(cost{2, 40}).cheaper(cost{4, 10}); got != (cost{2, 40}) {
		t.Errorf("got %v", got)
	}
}

func TestShapesAreSelectedByNameOrFamily(t *testing.T) {
	chosen, err := flags.Select(allShapes(), "watch-resume,connections", "shape")
	var names []string
	for _, s := range chosen {
		names = append(names, s.Name)
	}
	want := []string{"watch-resume", "connections-open", "connections-busy", "connections-idle"}
	if err != nil || !slices.Equal(names, want) {
		t.Errorf("got %v, %v; want %v", names, err, want)
	}
}

func TestShapeThatIsNamedTwiceRunsOnce(t *testing.T) {
	chosen, err := flags.Select(allShapes(), "connections-busy,connections,connections-busy", "shape")
	if err != nil || len(chosen) != 3 {
		t.Errorf("got %d shapes, %v; want 3", len(chosen), err)
	}
}
