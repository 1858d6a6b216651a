//go:build long

package memory

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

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
