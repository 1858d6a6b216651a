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

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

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

func TestManyJSONWatchersGetWholeResponsesWithinTheLimit(t *testing.T) {
	const limit = 128 << 20
	for name, test := range map[string]struct{ watchers, keys, valueBytes int }{
		"2 MB":        {watchers: 64, keys: 100, valueBytes: 20_000},
		"10 MB":       {watchers: 24, keys: 500, valueBytes: 20_000},
		"small keys":  {watchers: 64, keys: 5_000, valueBytes: 1},
		"large value": {watchers: 64, keys: 4, valueBytes: 500_000},
	} {
		t.Run(name, func(t *testing.T) {
			d, c := start(t, nil, fmt.Sprint("--memory-limit=", limit), "--unsafe-no-fsync")
			ctx, value := deadline(t), strings.Repeat("v", test.valueBytes)
			for i := range test.keys {
				_, err := c.Put(ctx, fmt.Sprint("p/", i), value)
				check(t, err)
			}
			var readers errgroup.Group
			for range test.watchers {
				w := watchChunks(t, d)
				readers.Go(func() error {
					chunk, err := w.next()
					if events := bytes.Count(chunk, []byte("DELETE")); err == nil && events != test.keys {
						err = fmt.Errorf("the first chunk has %d of %d events", events, test.keys)
					}
					return err
				})
			}
			used := peakDuring(t, d, func() error {
				if _, err := c.Delete(ctx, "p/", clientv3.WithPrefix()); err != nil {
					return err
				}
				return readers.Wait()
			})
			t.Logf("%d MiB of anonymous memory", used>>20)
			if used >= limit {
				t.Error("the member has exceeded its limit of 128 MiB")
			}
		})
	}
}
