package stats

import (
	"iter"
	"slices"
)

// Rounds yields the number of each of n rounds, from 0, and the order in which to run the sides in it. Even rounds
// have the given order and odd rounds the reverse, so two sides run as AB, BA, AB.
func Rounds[Side any](n int, sides ...Side) iter.Seq2[int, []Side] {
	return func(yield func(int, []Side) bool) {
		for round := range n {
			order := slices.Clone(sides)
			if round%2 == 1 {
				slices.Reverse(order)
			}
			if !yield(round, order) {
				return
			}
		}
	}
}
