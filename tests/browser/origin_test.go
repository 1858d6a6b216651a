package browser

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"sluice/tests/testkit"
)

// tryKeys is a script that reads the key "k" in two ways, and deletes it without asking for the response. It leaves
// what it has read in window.got.
const tryKeys = `(async (base) => {
	const body = '{"key":"aw=="}';
	const fetched = await fetch(base + "/v3/kv/range", {method: "POST", body}).then(r => r.text(), () => "");
	const watched = await new Promise(resolve => {
		const socket = new WebSocket(base.replace("http", "ws") + "/v3/watch");
		socket.onopen = () => socket.send('{"create_request":{"key":"aw==","start_revision":1}}');
		socket.onmessage = message => message.data.includes("events") && resolve(message.data);
		socket.onclose = () => resolve("");
	});
	await fetch(base + "/v3/kv/deleterange", {method: "POST", body, mode: "no-cors"}).catch(() => {});
	window.got = [fetched, watched].map(text => text.includes(btoa("secret"))).join();
})(%q), 0`

func TestOnlyListedPagesReadAndWriteKeys(t *testing.T) {
	site := func() string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, "<!doctype html><title>An application</title>")
		}))
		t.Cleanup(server.Close)
		return server.URL
	}
	listed, foreign := site(), site()
	byDefault := testkit.Member(t, testkit.Sluice(t))
	withList := testkit.Member(t, testkit.Sluice(t), "--cors="+listed)
	testkit.Start(t, byDefault)
	testkit.Start(t, withList)
	// The browser resolves this name to the member, as it would after its owner has changed the DNS record.
	rebound := "http://rebound.example" + byDefault.Client[strings.LastIndex(byDefault.Client, ":"):]
	host, _, _ := strings.Cut(strings.TrimPrefix(byDefault.Client, "http://"), ":")
	b := open(t, listed, chromedp.Flag("host-resolver-rules", "MAP rebound.example "+host))

	for _, c := range []struct {
		page, base string
		list       bool
		allowed    bool
	}{
		{page: foreign, base: byDefault.Client},
		{page: rebound + "/version", base: rebound},
		{page: foreign, base: withList.Client, list: true},
		{page: listed, base: withList.Client, list: true, allowed: true},
	} {
		member := byDefault
		if c.list {
			member = withList
		}
		client := testkit.Connect(t, member)
		_, err := client.Put(t.Context(), "k", "secret")
		testkit.Check(t, err)
		testkit.Check(t, chromedp.Run(b.ctx, chromedp.Navigate(c.page)))
		eval[int](t, b, fmt.Sprintf(tryKeys, c.base))
		mustAwait(t, b, "window.got")
		left, err := client.Get(t.Context(), "k")
		testkit.Check(t, err)
		read, deleted := eval[string](t, b, "window.got"), left.Count == 0
		if read != fmt.Sprintf("%t,%[1]t", c.allowed) || deleted != c.allowed {
			t.Errorf("%s on %s: read by fetch and by websocket: %s; deleted: %t", c.page, c.base, read, deleted)
		}
	}

	testkit.Check(t, chromedp.Run(b.ctx, chromedp.Navigate(byDefault.Client+"/pipeline#storage")))
	mustAwait(t, b, `document.querySelector("#usage tbody tr")`)
}
