package faults

import "testing"

func TestLongRowsRunOnlyWhenNamed(t *testing.T) {
	for pattern, want := range map[string]string{
		"leader-disk-stalls": "leader-disk-stalls", "long/leader": "long/leader-disk-stalls",
	} {
		rows, err := selectRows(pattern, false)
		if err != nil || len(rows) != 1 || rows[0].Name != want {
			t.Errorf("%s selects %d rows (%v), want only %s", pattern, len(rows), err, want)
		}
	}
}
