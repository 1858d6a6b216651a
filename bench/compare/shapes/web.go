package shapes

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func webShapes() []shape {
	list, _ := json.Marshal(map[string][]byte{ // never fails
		"key": []byte(prefix), "range_end": []byte(clientv3.GetPrefixRangeEnd(prefix)),
	})
	return []shape{
		constant("web-metrics", "scrape /metrics with gzip, beside N keys", 100, fetch(http.MethodGet, "/metrics", nil)),
		growing("web-list", "list N keys as JSON", 100, fetch(http.MethodPost, "/v3/kv/range", list)),
	}
}

// fetch returns the load that repeats an HTTP request on a member with N keys.
func fetch(method, path string, body []byte) func(context.Context, *session, int) error {
	return func(ctx context.Context, s *session, n int) error {
		err := s.fill(ctx, n, key)
		if err != nil {
			return err
		}
		client := s.member.HTTP()
		defer client.CloseIdleConnections()
		return s.repeat(ctx, 1, func(ctx context.Context, _ int) error {
			request, err := http.NewRequestWithContext(ctx, method, s.member.Client+path, bytes.NewReader(body))
			if err != nil {
				return err
			}
			response, err := client.Do(request)
			if err != nil {
				return err
			}
			_, err = io.Copy(io.Discard, response.Body)
			return errors.Join(err, response.Body.Close(), expect("the status", response.StatusCode, http.StatusOK))
		})
	}
}
