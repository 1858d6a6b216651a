//go:build long

package browser

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// fill puts 20,000 keys.
func fill(t *testing.T, client *clientv3.Client, prefix string) {
	t.Helper()
	for i := range 200 {
		var puts []clientv3.Op
		for key := range 100 {
			puts = append(puts, clientv3.OpPut(fmt.Sprint(prefix, i, "-", key), "value"))
		}
		_, err := client.Txn(t.Context()).Then(puts...).Commit()
		testkit.Check(t, err)
	}
}

func TestIncidentNamesAHeavyReaderAndPrintsARuleThatTheMemberAccepts(t *testing.T) {
	needBrowser(t)
	d := testkit.StartMember(t)
	client := testkit.Connect(t, d)
	fill(t, client, "pods/")
	b := open(t, d.Client+"/pipeline")
	lists := slices.Repeat([]clientv3.Op{clientv3.OpGet("pods/", clientv3.WithPrefix())}, 20)
	stop := every(0, func(ctx context.Context) { _, _ = client.Txn(ctx).Then(lists...).Commit() })
	t.Cleanup(stop)
	const cause = `Caused by 127\.0\.0\.1.*, on the prefix "?pods/`
	awaitText(t, b, "#incidents", cause)
	click(t, b, "#incidents li:first-child button")
	awaitText(t, b, "#minute-calls", cause)
	awaitText(t, b, "#advice-command", `sluice tune .*prefix="pods/":read-bytes-per-second=\d+KiB`)
	stop()
	run(t, text(t, b, "#advice-command"))
	if rules := run(t, "sluice tune --rules --data-dir "+d.Dir); !strings.Contains(rules, "read-bytes-per-second") {
		t.Errorf("after the printed command, the rules are:\n%s", rules)
	}
}

func TestPageNamesAnExpensiveClientAndItsKeysOnlyWhereItMay(t *testing.T) {
	if _, err := browser(); err != nil {
		need.SkipMissing(t, err)
	}
	const prefix = "<img src=private>/"
	metricsURL := "http://" + need.Address(t)
	c := cluster(t, func(c *process.Cluster) { c.Members[0].Extra = []string{"--listen-metrics-urls=" + metricsURL} })
	client := testkit.Connect(t, c.Members[0])
	fill(t, client, prefix)
	var load sync.WaitGroup
	t.Cleanup(load.Wait)
	load.Go(func() {
		all := slices.Repeat([]clientv3.Cmp{clientv3.Compare(clientv3.Value(prefix), "!=", "x").WithPrefix()}, 100)
		for t.Context().Err() == nil {
			_, _ = client.Txn(t.Context()).If(all...).Commit() // only its cost matters
		}
	})

	b := open(t, c.Members[0].Client+"/pipeline")
	awaitText(t, b, "#advice-evidence", `Txn calls from 127.0.0.1:\d+ for the prefix "`+prefix+`"`)
	if n := eval[int](t, b, `document.querySelectorAll("#advice img").length`); n != 0 {
		t.Error("a key name became an element")
	}
	b = open(t, c.Members[1].Client+"/pipeline")
	awaitText(t, b, "#advice-evidence", `for the prefix "`+prefix+`"`)

	b = open(t, metricsURL+"/pipeline")
	awaitText(t, b, "#advice-evidence", `Txn calls from .* ask m1 itself`)
	click(t, b, "#incidents button")
	awaitText(t, b, "#minute-top", `127\.0\.0\.1`)
	b.view(t, "requests")
	awaitText(t, b, "#clients-note", `Key prefixes need`)
	if text := eval[string](t, b, `byID("main").textContent`); strings.Contains(text, "private") {
		t.Errorf("the metrics URL shows a key name:\n%s", text)
	}
}
