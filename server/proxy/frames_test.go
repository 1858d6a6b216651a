//go:build integration || long

package proxy

import (
	"testing"

	"sluice/tests/testkit/tinyframes"
)

func TestRequestsInTinyFramesHoldMemoryInProportion(t *testing.T) {
	_, address := startProxy(t, startMember(t), func(o *options) { o.streamsMax = 10_000 })
	tinyframes.Check(t, address, tinyframes.ByFrame)
}
