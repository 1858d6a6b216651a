package stats

import (
	"fmt"
	"testing"
)

func TestOrderReversesEveryRound(t *testing.T) {
	got := ""
	for round, order := range Rounds(3, "a", "b", "c") {
		got += fmt.Sprint(round, order)
	}
	if want := "0 [a b c]1 [c b a]2 [a b c]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRoundsCanBeLeftEarly(t *testing.T) {
	for round := range Rounds(3, "a", "b") {
		if round == 1 {
			return
		}
	}
	t.Error("the second round was not reached")
}
