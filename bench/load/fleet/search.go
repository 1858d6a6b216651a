package fleet

import (
	"errors"
	"fmt"
	"math"
	"strings"
)

// resolution is the ratio of a size that failed to one that passed at which the search ends.
const resolution = 1.1

// search returns the most nodes for which try passes, or 0. It doubles the size from first until a trial fails, and
// then bisects. If it is not a failed trial that bounds the result, ceiling says what does.
func search(first, limit int, try func(nodes int) (passed bool, err error)) (most int, ceiling string, err error) {
	failed := 0 // the smallest size that failed or had no room
	for nodes := min(first, limit); ; {
		passed, err := try(nodes)
		full, isFull := errors.AsType[noRoom](err)
		switch {
		case isFull && most > 0:
			failed = nodes
			ceiling, _, _ = strings.Cut(full.Error(), "\n")
			ceiling = fmt.Sprintf("with %d nodes, %s", nodes, ceiling)
		case err != nil:
			return most, ceiling, err
		case passed:
			most = nodes
		default:
			failed, ceiling = nodes, ""
		}
		switch {
		case most == limit && limit == NodesMax:
			return most, "the model has no larger size", nil
		case most == limit:
			return most, "the disk has no room for more nodes", nil
		case failed == 0:
			nodes = min(2*most, limit)
		case failed-most <= 1 || float64(failed) <= resolution*float64(most):
			return most, ceiling, nil
		case most == 0:
			nodes = failed / 2
		default:
			nodes = between(most, failed)
		}
	}
}

// confirm returns nodes if try passes with them. Otherwise it goes down by a tenth at a time.
func confirm(nodes int, try func(nodes int) (passed bool, err error)) (int, error) {
	for ; nodes > 0; nodes = nodes * 9 / 10 {
		if passed, err := try(nodes); err != nil {
			return 0, err
		} else if passed {
			break
		}
	}
	return nodes, nil
}

// between returns the geometric mean of two sizes that differ by at least 2, with two digits if that lies between.
func between(low, high int) int {
	mean := math.Sqrt(float64(low) * float64(high))
	unit := math.Pow(10, max(0, math.Floor(math.Log10(mean))-1))
	if rounded := int(math.Round(mean/unit) * unit); low < rounded && rounded < high {
		return rounded
	}
	return (low + high) / 2
}
