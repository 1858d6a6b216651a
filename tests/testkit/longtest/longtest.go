// Package longtest lets a test choose its size and its cases by the build tags integration and long. See go doc ./tests.
package longtest

import (
	"slices"
	"testing"

	"sluice/tests/testkit/bubble"
)

// The forms of the tests. Each includes the one before it.
const (
	unit = iota
	integration
	long
)

// Enabled reports whether the tests were built with the tag long.
func Enabled() bool { return form == long }

// Integration reports whether the tests were built with either tag.
func Integration() bool { return form >= integration }

// Pick returns full with the tag long, and short otherwise.
func Pick[T any](short, full T) T {
	if Enabled() {
		return full
	}
	return short
}

// PickForIntegration returns full with either tag, and short otherwise.
func PickForIntegration[T any](short, full T) T {
	if Integration() {
		return full
	}
	return short
}

// PickOfThree returns the value for the form of the tests.
func PickOfThree[T any](unit, integration, long T) T { return [...]T{unit, integration, long}[form] }

// Includes reports whether a case of a test runs. Without the tag long, only the chosen ones do.
func Includes(name string, chosen ...string) bool { return Enabled() || slices.Contains(chosen, name) }

// OnlyWithoutRace skips the test under the race detector.
func OnlyWithoutRace(t testing.TB) {
	t.Helper()
	if bubble.Raced {
		t.Skip("runs without -race only")
	}
}
