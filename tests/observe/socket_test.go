//go:build long

package observe

import (
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestACallThatWaitsInTheSocketOfAPausedMemberIsSlow(t *testing.T) {
	const pause = 2 * time.Second
	c := start(t, false, nil, nil)
	_, followers := c.roles()
	d := followers[0]
	c.put(d, "k", patience)
	began := time.Now()
	stop(t, d)
	defer time.AfterFunc(pause, func() { resume(t, d) }).Stop()
	if _, err := c.clients[d.Name].Get(t.Context(), "k", clientv3.WithSerializable()); err != nil {
		t.Fatal(err)
	}
	v, err := c.verdict(d, began, "Range")
	if err != nil {
		t.Fatal(err)
	}
	if took, waited := v.share(t, "receive"); 2*waited < took || took > time.Since(began) || v.Where != d.Name {
		t.Errorf("got %+v, want a wait in receive on %s", v, d.Name)
	}
}
