package mailboxes

import "testing"

func TestPeerMailboxIsFoundUnderEveryNameThatIsShown(t *testing.T) {
	for _, name := range []string{"peer-8e9e05c52164694d-log", "peer-ID-log", "peer-etcd-2-log", "peers: log"} {
		if limits, _ := Lookup(name); limits.Capacity != "mailbox-peer-log" {
			t.Errorf("%s: %+v", name, limits)
		}
	}
}
