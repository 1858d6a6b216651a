package diagnoses

import "testing"

func TestStatusMustGiveMostErrorsOnceTheyAreATenthOfTheAttempts(t *testing.T) {
	for status, hides := range map[string]bool{
		"OK: Calls in the last 59 s: 1000; none failed or took over 100 ms.":                     true,
		"WARNING: m1 has a slow disk.":                                                           true,
		"OK: 49 were rejected (mostly: x).\nAdvice: 49 of 1000 attempts were rejected (mostly).": true,
		"OK: 500 were slow (up to 1 s).":                                                         true,
		"OK: 50 were\n  rejected (mostly: permission denied).":                                   false,
		"OK: 20 were refused (1 s ago); 1 was rejected (1 s ago); 29 failed (1 s ago).":          false,
		"OK: m3 started 3 s ago; calls to a member before its start are not counted.":            true,
		"PROBLEM: m2 is not connected. Calls to m3 are not counted.":                             true,
		"OK: some may have waited while m2 was paused (up to 4 s).":                              true,
		"OK: some may have waited, or timed out uncounted, while m3 was paused (up to 4 s).":     true,
		"OK: some may have waited, or timed out uncounted, while m2 was paused (up to 4 s).":     false,
		"PROBLEM: Calls to m2 and m3 are not counted.":                                           false,
		"OK: m2 started 3 s ago; calls to a member before its start are not counted.":            false,
	} {
		p := plan{endpoints: []int{1}}
		if p.hidesErrors(status, experience{attempts: 1000, errors: 100}) != hides {
			t.Errorf("%q hides 100 errors: got %t, want %t", status, !hides, hides)
		}
		if p.hidesErrors(status, experience{attempts: 1000, errors: 99}) {
			t.Errorf("%q is required to give less than a tenth", status)
		}
	}
}
