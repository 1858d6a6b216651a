// Package longtest selects between the default and the long form of Sluice's tests.
// Setting SLUICE_LONG_TESTS=1 selects the long form.
//
// It is not internal only because tests in every top-level directory import it.
package longtest

import (
	"os"
	"strconv"
	"testing"

	"sluice/tests/testkit/bubble"
)

const variable = "SLUICE_LONG_TESTS"

// Enabled reports whether the long form is selected. It panics if the variable is not a boolean.
//
// go test's result cache misses variables read during package initialization, so pass -count=1 with the long form.
func Enabled() bool {
	value := os.Getenv(variable)
	if value == "" {
		return false
	}
	enabled, err := strconv.ParseBool(value)
	if err != nil {
		panic(variable + " must be 1 or 0, not " + strconv.Quote(value))
	}
	return enabled
}

// Only skips the test unless the long form is selected.
func Only(t testing.TB) {
	t.Helper()
	if !Enabled() {
		t.Skip("long test: set " + variable + "=1 to run it")
	}
}

// OnlyWithoutRace skips the test under the race detector. The long form runs without it.
func OnlyWithoutRace(t testing.TB) {
	t.Helper()
	if bubble.Raced {
		t.Skip("runs without -race only")
	}
}

// Pick returns long if the long form is selected, and short otherwise.
func Pick[T any](short, long T) T {
	if Enabled() {
		return long
	}
	return short
}
