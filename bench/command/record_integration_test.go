//go:build integration || long

package command_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/tests/testkit/need"
)

// writeRecording makes a file of the lines that follow the header.
func writeRecording(t *testing.T, lines string) string {
	t.Helper()
	var packed bytes.Buffer
	zip := gzip.NewWriter(&packed)
	_, err := io.WriteString(zip, `{"format":"sluice-recording","version":1}`+"\n"+lines)
	must(t, err)
	must(t, zip.Close())
	file := filepath.Join(t.TempDir(), "made.rec")
	must(t, os.WriteFile(file, packed.Bytes(), 0o600))
	return file
}

const (
	oneWrite   = `{"t":1,"k":"YQ==","s":5}` + "\n"
	oneSecond  = `{"end":{"seconds":1,"share":1}}` + "\n"
	noSpeedMax = 1 << 40
)

func TestReplayRespectsTheQuotaOfAnOlderEtcd(t *testing.T) {
	t.Parallel()
	d := startMember(t, need.Older(t, "3.4").Etcd, "--quota-backend-bytes=8388608")
	var keys strings.Builder
	for _, name := range "ABCDEFGHIJKLMNOPQRSTUVWXYZ" {
		keys.WriteString(`{"k":"YWF` + string(name) + `","s":1000000}` + "\n")
	}
	file := writeRecording(t, keys.String()+oneWrite+oneSecond)
	wantAll(t, start(t, nil, "bench", "--replay", file, "--endpoints", d.Client).finish(1), "of its 8 MiB quota")
	_, err := connect(t, d).Put(t.Context(), "k", "v")
	must(t, err)
}
