package repair

import (
	"errors"
	"fmt"
	"testing"

	"sluice/stages/apply/backend"
)

func TestMarkerHasTheWholeCauseAndNoRemedy(t *testing.T) {
	damage := &backend.DamageError{Path: "/data; old/db", Err: errors.New("page 7 is free; page 8 refers to it")}
	const cause = "database /data; old/db is damaged: page 7 is free; page 8 refers to it"
	for _, c := range []struct {
		failure error
		want    string
	}{
		{damage, cause},
		{fmt.Errorf("stage backend: %w", damage), "stage backend: " + cause},
		{errors.Join(damage, fmt.Errorf("close: %w", damage)), cause},
		{errors.New("one; two"), "one; two"},
	} {
		if got := markerFor(t.TempDir(), c.failure).Detail; got != c.want {
			t.Errorf("the detail is %q, want %q", got, c.want)
		}
	}
}
