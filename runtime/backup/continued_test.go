package backup

import (
	"os"
	"slices"
	"testing"
	"time"
)

func TestOnlyBackupsThatARestoreHasContinuedAreInherited(t *testing.T) {
	const forced, second, third = 1_000_000_005, 3e12, 4e12
	w := start(t, t.TempDir())
	w.cfg.Removed = func(uint64) bool { return false }
	at := func(second int64, member uint64, revision int64) file {
		return newFile(time.Unix(second, 0), member, revision)
	}
	beforeForce, ofFirst, passedOver := at(1, 1, 9), at(2, 1, forced), at(3, 1, forced+1)
	ofStranger, ofSecond, ofRunningTwin := at(4, 7, forced), at(5, 2, second), at(6, 3, second)
	for _, f := range []file{beforeForce, ofFirst, passedOver, ofStranger, ofSecond, ofRunningTwin, at(15, 3, second)} {
		check(t, os.WriteFile(w.dir.join(f.name()), nil, 0o600))
	}
	own := []file{at(10, w.env.ID, third), at(20, w.env.ID, third)}
	w.core.vouched = own[1].name()
	if got := w.inherited(own); len(got) > 0 {
		t.Errorf("without a mark, it inherits %v", got)
	}
	check(t, MarkContinued(w.dir.path, Predecessor{Members: []uint64{1}, Revision: forced}))
	check(t, MarkContinued(w.dir.path, Predecessor{Members: []uint64{2, 3}, Revision: second}))
	sameName := func(a, b file) bool { return a.name() == b.name() }
	if got := w.inherited(own); !slices.EqualFunc(got, []file{ofFirst, ofSecond}, sameName) {
		t.Errorf("it inherits %v", got)
	}
}
