//go:build long

package kubeadm

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// The API server's own compaction is too rare for this quota, and finds its revision compacted already.
func TestAPIServerWritesSeveralTimesTheQuotaInQuotaMode(t *testing.T) {
	const quota, objectBytes = 16 << 20, 80 << 10
	_, apiServer := need.Kubeadm(t)
	member := testkit.StartMember(t, "--auto-compaction-mode=quota", fmt.Sprint("--quota-backend-bytes=", quota))
	api := startAPIServer(t, apiServer, member.Client, "--etcd-compaction-interval=10s")
	tr := startTraffic(t, api)
	tr.awaitProgress()

	write := func(method, path string, version int) {
		body := fmt.Sprintf(`{"metadata": {"name": "large"}, "data": {"text": "%d%s"}}`,
			version, strings.Repeat("x", objectBytes))
		url := api.URL + "/api/v1/namespaces/kube-system/configmaps" + path
		response, err := request(testkit.Within(t, waitTimeout), api.Client, method, url, body)
		check(t, err)
		check(t, response.Body.Close())
	}
	write(http.MethodPost, "", 0)
	for version := range 5 * quota / objectBytes / 2 {
		write(http.MethodPut, "/large", version+1)
		time.Sleep(40 * time.Millisecond)
	}
	tr.awaitProgress()
	tr.stop()
	testkit.AwaitLog(t, member, "compacting early")
	if tr.lists != 1 {
		t.Errorf("the watch has needed %d lists", tr.lists)
	}
}
