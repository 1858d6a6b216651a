package compare

import "testing"

func TestOnlyAMajorityFencesASettledMember(t *testing.T) {
	own, other, third := digest{History: 1}, digest{History: 2}, digest{History: 3}
	three, five := []uint64{1, 2, 3}, []uint64{1, 2, 3, 4, 5}
	for name, c := range map[string]struct {
		voters  []uint64
		reports []report
		want    [3]outcome // by standing
	}{
		"a sole voter":         {[]uint64{1}, []report{{9, other, true}}, [3]outcome{confirmed, confirmed, confirmed}},
		"no response":          {three, nil, [3]outcome{unopposed, unopposed, unopposed}},
		"one stray":            {three, []report{{2, other, true}, {3, own, false}}, [3]outcome{confirmed, confirmed, confirmed}},
		"a majority":           {three, []report{{2, other, false}, {3, other, false}}, [3]outcome{outvoted, outvoted, outvoted}},
		"a starting opponent":  {three, []report{{2, other, false}}, [3]outcome{disputed, unopposed, unopposed}},
		"three versions":       {three, []report{{2, other, true}, {3, third, true}}, [3]outcome{disputed, disputed, unopposed}},
		"a learner's support":  {three, []report{{2, other, true}, {9, own, true}}, [3]outcome{disputed, disputed, unopposed}},
		"two strays that meet": {five, []report{{2, own, true}, {3, other, true}}, [3]outcome{disputed, disputed, unopposed}},
	} {
		for s, want := range c.want {
			if got, _ := judge(1, own, standing(s), c.voters, c.reports); got != want {
				t.Errorf("%s, standing %d: got outcome %d, want %d", name, s, got, want)
			}
		}
	}
}
