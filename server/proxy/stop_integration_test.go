//go:build integration || long

package proxy

import (
	"sync"
	"testing"

	"google.golang.org/grpc/credentials/insecure"

	"sluice/tests/testkit/slowlink"
)

func TestDisconnectDeliversResponsesOverASlowLink(t *testing.T) {
	p, address := startProxy(t, startMember(t), nil)
	var stopping sync.WaitGroup
	defer stopping.Wait()
	slowlink.CheckStop(t, "tcp", address, insecure.NewCredentials(), func() {
		stopping.Go(func() { p.disconnect(patient(t)) })
	})
}
