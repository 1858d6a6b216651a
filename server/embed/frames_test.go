//go:build integration || long

package embed_test

import (
	"strings"
	"testing"

	"sluice/server/embed"
	"sluice/tests/testkit/tinyframes"
)

func TestRequestsInTinyFramesHoldMemoryInProportion(t *testing.T) {
	for transport, allowance := range map[string]tinyframes.Allowance{
		"native": tinyframes.ByData, "grpc-go": tinyframes.ByFrame,
	} {
		t.Run(transport, func(t *testing.T) {
			m := startReady(t, embed.Config{
				DataDir: t.TempDir(), ClientURLs: []string{"http://127.0.0.1:0"},
				Flags: []string{"--unsafe-no-fsync", "--transport=" + transport},
			})
			tinyframes.Check(t, strings.TrimPrefix(m.ClientURLs()[0], "http://"), allowance)
		})
	}
}
