package calls

import "testing"

func TestRefusedMaintenanceHasItsOwnReason(t *testing.T) {
	for message, want := range map[string]Reason{
		"defragment /data/member/snap/db: not enough space to copy the database": "not enough space on the volume",
		"defragment /data/member/snap/db: input/output error":                    "",
		"etcdserver: unhealthy cluster":                                          "membership change refused",
		"etcdserver: lease already exists":                                       "lease already exists",
	} {
		got := ReasonOf(message)
		if got != want {
			t.Errorf("%s: %q, want %q", message, got, want)
		}
	}
}
