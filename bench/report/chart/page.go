package chart

import (
	"bytes"
	"fmt"
	"html"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// Table is what a page has below its drawing.
type Table struct {
	Head []string
	Rows [][]string
}

// Report is a drawing with its words.
type Report struct {
	Title  string
	Notes  []string // paragraphs
	Panels []Panel
	Tables []Table
}

// pageHead takes the escaped title. This package avoids html/template, because the sluice program links it: a
// template calls methods by name, so the linker would keep every exported method of every type.
const pageHead = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width,initial-scale=1">
<meta name="color-scheme" content="light dark"><title>%s</title><style>
body{font:15px/1.5 system-ui,sans-serif;max-width:60rem;margin:2rem auto;padding:0 1rem;color:CanvasText;background:Canvas}
svg{width:100%%;height:auto}.wide{overflow-x:auto}table{border-collapse:collapse;font-variant-numeric:tabular-nums}
th,td{padding:.25rem .7rem;text-align:right;border-bottom:1px solid #8884;white-space:nowrap}
th:first-child,td:first-child{text-align:left}
</style></head><body>`

// Page writes the report as one HTML page without outside assets.
func (r Report) Page(w io.Writer) error {
	var page bytes.Buffer
	fmt.Fprintf(&page, pageHead, html.EscapeString(r.Title))
	page.WriteString(elements("h1", r.Title) + elements("p", r.Notes...))
	if err := SVG(&page, r.Title, r.Panels...); err != nil {
		return err
	}
	for _, table := range r.Tables {
		page.WriteString("\n" + `<div class="wide"><table><thead>`)
		page.WriteString("<tr>" + elements("th", table.Head...) + "</tr></thead><tbody>")
		for _, row := range table.Rows {
			page.WriteString("\n<tr>" + elements("td", row...) + "</tr>")
		}
		page.WriteString("</tbody></table></div>")
	}
	page.WriteString("</body></html>\n")
	if _, err := page.WriteTo(w); err != nil {
		return fmt.Errorf("write page %s: %w", r.Title, err)
	}
	return nil
}

// elements escapes each text and wraps it in the tag.
func elements(tag string, texts ...string) string {
	var b strings.Builder
	for _, text := range texts {
		b.WriteString("<" + tag + ">" + html.EscapeString(text) + "</" + tag + ">")
	}
	return b.String()
}

// Store writes the report to a file: the drawing alone if its name ends in .svg, else the page. An empty path is
// nowhere.
func (r Report) Store(path string) error {
	if path == "" {
		return nil
	}
	var b bytes.Buffer
	var err error
	if filepath.Ext(path) == ".svg" {
		err = SVG(&b, r.Title, r.Panels...)
	} else {
		err = r.Page(&b)
	}
	if err != nil {
		return err
	}
	if err := os.WriteFile(path, b.Bytes(), 0o644); err != nil {
		return fmt.Errorf("save report: %w", err)
	}
	return nil
}
