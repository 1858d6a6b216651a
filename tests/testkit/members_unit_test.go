package testkit_test

import (
	"testing"
	"time"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

func TestAGuardAgainstHangsIsNeverShorterThanTheOneLimit(t *testing.T) {
	start := time.Now()
	if deadline, _ := testkit.Within(t, time.Second).Deadline(); deadline.Sub(start) < wait.Limit {
		t.Errorf("the context ends after %v", deadline.Sub(start))
	}
}
