//go:build long

package archive

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestRevertTakesACompactedRevisionFromTheArchive(t *testing.T) {
	w := newWorld(t)
	w.start(1, w.encrypt())
	d := w.cluster.Members[0]
	client, ctx := w.connect("", d), w.bounded()
	put := func(key, value string) int64 {
		response, err := client.Put(ctx, key, value)
		w.check(err)
		return response.Header.Revision
	}
	put("app/a", "old")
	target := put("app/b", "old")
	w.awaitArchived(target)
	afterTarget := time.Now().Format(time.RFC3339Nano)
	w.check(errOf(client.Delete(ctx, "app/", clientv3.WithPrefix())))
	put("app/c", "new")
	last := put("other", "new")
	w.check(errOf(client.Compact(ctx, last)))
	w.awaitArchived(last)

	revert := func(flags ...string) (string, error) {
		return w.sluice(append([]string{
			"revert", "--endpoint", d.Client, "--timeout=1m", "--prefix=app/", "--from", archiveURL, "--apply",
		}, flags...)...)
	}
	for _, point := range []string{fmt.Sprint("--to-revision=", target), "--to-time=" + afterTarget} {
		put("app/a", "new")
		out, err := revert(point)
		w.check(err)
		keys, err := client.Get(ctx, "", clientv3.WithPrefix())
		w.check(err)
		got := ""
		for _, kv := range keys.Kvs {
			got += fmt.Sprintf("%s=%s ", kv.Key, kv.Value)
		}
		if got != "app/a=old app/b=old other=new " || !strings.Contains(out, fmt.Sprintf("to revision %d.", target)) {
			t.Errorf("%s left %s and printed\n%s", point, got, out)
		}
	}
	if _, err := revert("--to-revision=1000"); err == nil || !strings.Contains(err.Error(), "last restorable point") {
		t.Errorf("a revision beyond the archive gave %v", err)
	}
	if left, err := os.ReadDir(w.scratch); err != nil || len(left) > 0 {
		t.Errorf("the decrypted database was not removed: %v, %v", left, err)
	}
}
