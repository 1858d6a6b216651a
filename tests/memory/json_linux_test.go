//go:build integration || long

package memory

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"sluice/bench/process"
)

// chunkedWatch is a JSON watch whose client sees the HTTP chunks, as etcd3gw does.
type chunkedWatch struct{ body *bufio.Reader }

// watchChunks watches "p/" with previous values, and returns once the watcher exists.
func watchChunks(t *testing.T, d *process.Daemon) chunkedWatch {
	t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(d.Client, "http://"))
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	end, _ := deadline(t).Deadline()
	check(t, conn.SetDeadline(end))
	encode := func(key string) string { return base64.StdEncoding.EncodeToString([]byte(key)) }
	create := fmt.Sprintf(`{"create_request":{"key":%q,"range_end":%q,"prev_kv":true}}`, encode("p/"), encode("p0"))
	_, err = fmt.Fprintf(conn, "POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s",
		len(create), create)
	check(t, err)
	w := chunkedWatch{bufio.NewReader(conn)}
	for line := ""; line != "\r\n"; {
		line, err = w.body.ReadString('\n')
		check(t, err)
	}
	_, err = w.next()
	check(t, err)
	return w
}

// next returns the next chunk that is more than a line break.
func (w chunkedWatch) next() (chunk []byte, err error) {
	for len(bytes.TrimSpace(chunk)) == 0 {
		var size int
		if _, err := fmt.Fscanf(w.body, "%x\n", &size); err != nil {
			return nil, err
		}
		chunk = make([]byte, size+len("\r\n"))
		if _, err := io.ReadFull(w.body, chunk); err != nil {
			return nil, err
		}
	}
	return chunk, nil
}
