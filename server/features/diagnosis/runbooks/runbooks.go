// Package runbooks serves the manual's runbooks as a web page, so that a finding can link to the text that matches the
// running version. It renders only the Markdown that docs/runbooks.md uses.
//
// The page says what to do. The less obvious reasons are:
//
//   - etcd must not be started on a damaged log, because it discards everything after a hole.
//   - A fenced voter that the quorum needs can be neither repaired nor removed first: both fail as "unhealthy cluster".
//   - Survivors are not ranked by the length of their logs, because a deposed leader has the longest one.
//   - A compaction with --physical waits for one member only, so the others may be defragmented too early.
//   - No read waits for its client while it holds a view, so a view that is held on an idle disk is a bug.
package runbooks

import (
	"crypto/sha256"
	"encoding/base64"
	"html"
	"io"
	"net/http"
	"regexp"
	"strings"

	"sluice/docs"
)

const (
	style = `body { max-width: 54em; margin: 2em auto; padding: 0 1em; font: 15px/1.5 system-ui, sans-serif }
pre { padding: .7em; overflow-x: auto; background: #8882 }
table { border-collapse: collapse }
th, td { padding: .3em .6em; border: 1px solid #8886; text-align: left; vertical-align: top }
:target { background: #fc04 }`
	head = `<!doctype html><html lang="en"><meta charset="utf-8">` +
		`<meta name="viewport" content="width=device-width"><meta name="color-scheme" content="light dark">` +
		`<title>Sluice runbooks</title><style>` + style + `</style>`
)

// Serve writes the page. It contains no data of the cluster, so it needs no authentication.
func Serve(w http.ResponseWriter, _ *http.Request) {
	sum := sha256.Sum256([]byte(style))
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy",
		"default-src 'none'; style-src 'sha256-"+base64.StdEncoding.EncodeToString(sum[:])+"'")
	_, _ = io.WriteString(w, head+render(docs.Runbooks)) // the client may have left
}

// render converts Markdown to HTML. It runs for each request, so that an unread page costs no memory.
func render(markdown string) string {
	var out strings.Builder
	for block := range strings.SplitSeq(html.EscapeString(strings.TrimSpace(markdown)), "\n\n") {
		out.WriteString(renderBlock(block) + "\n")
	}
	text := out.String()
	for _, r := range []struct{ pattern, replacement string }{
		{"`([^`]+)`", "<code>$1</code>"},
		{`\*\*([^*]+)\*\*`, "<strong>$1</strong>"},
		{`\[([^\]]+)\]\((#[^)]+)\)`, `<a href="$2">$1</a>`},
		{`\[([^\]]+)\]\(([^)]+)\)`, "$1 <small>(docs/$2)</small>"}, // the other pages are not served
	} {
		text = regexp.MustCompile(r.pattern).ReplaceAllString(text, r.replacement)
	}
	return text
}

func renderBlock(block string) string {
	switch {
	case strings.HasPrefix(block, "# "):
		return renderHeading("h1", block[2:])
	case strings.HasPrefix(block, "## "):
		return renderHeading("h2", block[3:])
	case strings.HasPrefix(block, "### "):
		return renderHeading("h3", block[4:])
	case strings.HasPrefix(block, "    "):
		return "<pre>" + strings.ReplaceAll(block[4:], "\n    ", "\n") + "</pre>"
	case strings.HasPrefix(block, "- "):
		return "<ul><li>" + strings.ReplaceAll(block[2:], "\n- ", "<li>") + "</ul>"
	case strings.HasPrefix(block, "| "):
		return renderTable(block)
	}
	return "<p>" + block + "</p>"
}

func renderHeading(tag, title string) string {
	return "<" + tag + ` id="` + strings.ReplaceAll(strings.ToLower(title), " ", "-") + `">` + title + "</" + tag + ">"
}

func renderTable(block string) string {
	table, cell := "<table>", "<th>"
	for row := range strings.SplitSeq(block, "\n") {
		if strings.HasPrefix(row, "|-") {
			cell = "<td>"
			continue
		}
		table += "<tr>" + cell + strings.ReplaceAll(strings.Trim(row, "| "), " | ", cell)
	}
	return table + "</table>"
}
