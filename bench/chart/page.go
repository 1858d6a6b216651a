package chart

import (
	"bytes"
	"fmt"
	"html/template"
	"io"
	"os"
	"path/filepath"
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

// pageText is parsed on use, because the sluice program links this package.
const pageText = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width,initial-scale=1">
<meta name="color-scheme" content="light dark"><title>{{.Title}}</title><style>
body{font:15px/1.5 system-ui,sans-serif;max-width:60rem;margin:2rem auto;padding:0 1rem;color:CanvasText;background:Canvas}
svg{width:100%;height:auto}.wide{overflow-x:auto}table{border-collapse:collapse;font-variant-numeric:tabular-nums}
th,td{padding:.25rem .7rem;text-align:right;border-bottom:1px solid #8884;white-space:nowrap}
th:first-child,td:first-child{text-align:left}
</style></head><body><h1>{{.Title}}</h1>{{range .Notes}}<p>{{.}}</p>{{end}}{{.Drawing}}{{range .Tables}}
<div class="wide"><table><thead><tr>{{range .Head}}<th>{{.}}</th>{{end}}</tr></thead><tbody>{{range .Rows}}
<tr>{{range .}}<td>{{.}}</td>{{end}}</tr>{{end}}</tbody></table></div>{{end}}</body></html>
`

// Page writes the report as one HTML page without outside assets.
func (r Report) Page(w io.Writer) error {
	var drawing bytes.Buffer
	if err := SVG(&drawing, r.Title, r.Panels...); err != nil {
		return err
	}
	err := template.Must(template.New("page").Parse(pageText)).Execute(w, struct {
		Report
		Drawing template.HTML
	}{r, template.HTML(drawing.String())})
	if err != nil {
		return fmt.Errorf("write page %s: %w", r.Title, err)
	}
	return nil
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
