package runbooks

import (
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

func TestMarkdownBecomesHTML(t *testing.T) {
	got := render("# T\n\n## Lost quorum\n\n**Run** `a<b`, see [x](#y) and [z](z.md#w).\n\n    a > b\n      c\n\n" +
		"- one\n- two\n\n| A | B |\n|---|---|\n| 1 | 2 |\n")
	want := `<h1 id="t">T</h1>
<h2 id="lost-quorum">Lost quorum</h2>
<p><strong>Run</strong> <code>a&lt;b</code>, see <a href="#y">x</a> and z <small>(docs/z.md#w)</small>.</p>
<pre>a &gt; b
  c</pre>
<ul><li>one<li>two</ul>
<table><tr><th>A<th>B<tr><td>1<td>2</table>
`
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestPageHasNoMarkdownLeftAndItsLinksResolve(t *testing.T) {
	w := httptest.NewRecorder()
	Serve(w, nil)
	page := w.Body.String()
	if left := regexp.MustCompile("(?m).*(`|\\*\\*|\\]\\(|<p>(#|\\d+\\. )|^\\|).*").FindString(page); left != "" {
		t.Errorf("docs/runbooks.md has Markdown that render does not know: %s", left)
	}
	links := regexp.MustCompile(`href="#([^"]*)"`).FindAllStringSubmatch(page, -1)
	if len(links) == 0 {
		t.Error("the page has no links")
	}
	for _, link := range links {
		if !strings.Contains(page, ` id="`+link[1]+`"`) {
			t.Errorf("no heading for #%s", link[1])
		}
	}
}
