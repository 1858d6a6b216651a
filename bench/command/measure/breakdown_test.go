package measure

import (
	"slices"
	"testing"

	"sluice/internal/steps"
)

func TestBreakdownClaimsOnlyWhatTheMembersMeasured(t *testing.T) {
	const count, sum = `sluice_request_seconds_count{grpc_method="Put"}`, `sluice_request_seconds_sum{grpc_method="Put"}`
	outside := Part{Name: steps.Outside, Unsplit: 1e6}
	for name, c := range map[string]struct {
		gained readings
		want   []Part
	}{
		"etcd":                   {readings{"etcd_server_is_leader": 0}, nil},
		"others' slow requests":  {readings{count: 2, sum: 20}, nil},
		"a member without steps": {readings{count: 2, sum: 8}, []Part{{Name: steps.Members, Unsplit: 4e6}, outside}},
		"a sample": {readings{
			count: 2, sum: 8, partSeconds + `{part="apply",state="working"}`: 1,
			partSeconds + `{part="fsync",state="working"}`: 2, partSeconds + `{part="fsync",state="waiting"}`: 1,
			partSeconds + `{part="read",state="working"}`: 0,
		}, []Part{{Name: "fsync", Waiting: 1e6, Working: 2e6}, {Name: "apply", Working: 1e6}, outside}},
	} {
		if got := breakdown(5e6, c.gained); !slices.Equal(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
