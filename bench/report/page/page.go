// Package page builds a benchmark's report as one self-contained HTML page, in the colours of /pipeline.
//
// It avoids html/template, which would make the linker keep every exported method in the sluice program.
package page

import (
	"cmp"
	_ "embed"
	"fmt"
	"html"
	"math"
	"os"
	"path/filepath"
	"strings"

	"sluice/bench/report/chart"
	"sluice/bench/report/term"
)

//go:embed page.css
var style string

// Level is the colour of a verdict or a bar.
type Level string

// The levels. Each is also a custom property of the style sheet.
const (
	Plain Level = "water"
	OK    Level = "ok"
	Warn  Level = "warn"
	Bad   Level = "bad"
)

// Page is a report under construction: its verdicts, and then sections that hold everything else.
type Page struct {
	Title string
	// Panels are what a file whose name ends in .svg gets instead of the page.
	Panels []chart.Panel

	verdicts, body strings.Builder
}

// element wraps each text that is not empty in a tag.
func element(tag string, texts ...string) (out string) {
	for _, text := range texts {
		if text != "" {
			out += "<" + tag + ">" + html.EscapeString(text) + "</" + tag + ">"
		}
	}
	return out
}

func (p *Page) printf(format string, args ...any) { fmt.Fprintf(&p.body, format, args...) }

// Verdict adds a result to the top of the page, with its reasons and any commands to run.
func (p *Page) Verdict(level Level, headline string, reasons []string, commands ...string) {
	fmt.Fprintf(&p.verdicts, "<div class=\"verdict %s\">%s</div>\n", level,
		element("h2", headline)+element("p", reasons...)+element("code", commands...))
}

// Link adds a line below the verdicts. Its text is a link if address is a web address.
func (p *Page) Link(label, text, address string) {
	text = html.EscapeString(text)
	if strings.HasPrefix(address, "http://") || strings.HasPrefix(address, "https://") {
		text = `<a href="` + html.EscapeString(address) + `">` + text + "</a>"
	}
	fmt.Fprintf(&p.verdicts, "<div class=\"verdict %s\"><p>%s %s</p></div>\n", Plain, html.EscapeString(label), text)
}

// Section starts a section, which takes what is added until the next one.
func (p *Page) Section(title string, notes ...string) {
	if p.body.Len() > 0 {
		p.printf("</section>\n")
	}
	p.printf("<section>%s", element("h2", title)+element("p", notes...))
}

// Fact is a named value. One without a value is left out.
type Fact struct{ Name, Value string }

// Facts adds a row of facts, optionally in large type.
func (p *Page) Facts(large bool, facts ...Fact) {
	p.printf(`<dl%s>`, attribute(large, "large"))
	for _, f := range facts {
		if f.Value != "" {
			p.printf("<div>%s</div>", element("dt", f.Name)+element("dd", f.Value))
		}
	}
	p.printf("</dl>\n")
}

func attribute(set bool, class string) string {
	if set {
		return ` class="` + class + `"`
	}
	return ""
}

// Table adds a table under a heading. One of more than five columns takes the page's whole width.
func (p *Page) Table(title string, t term.Table) {
	p.printf(`<figure%s>%s<div class="wide"><table>`, attribute(len(t.Head) > 5, "full"), element("h3", title))
	tag := "th"
	for _, row := range append([][]string{t.Head}, t.Rows...) {
		p.printf("\n<tr>")
		for i, cell := range row {
			p.printf("<%s%s>%s</%[1]s>", tag, attribute(i < t.Keys, "key"), html.EscapeString(cell))
		}
		tag = "td"
	}
	p.printf("</table></div></figure>\n")
}

// Drawing adds charts to the page, and to its SVG form.
func (p *Page) Drawing(title string, panels ...chart.Panel) {
	p.Panels = append(p.Panels, panels...)
	p.printf(`<div class="wide">`)
	_ = chart.SVG(&p.body, title, panels...) // a strings.Builder does not fail
	p.printf("</div>\n")
}

// Segment is a part of a bar. Color names a custom property of the style sheet.
type Segment struct {
	Name, Color string
	Value       float64
	Waiting     bool // drawn hatched
}

// Bar is a row of Bars. Low and High are the ends of a whisker, if High is set. A row without a label holds
// the headings of the columns.
type Bar struct {
	Label, Hint, Text string
	Segments          []Segment
	Low, High         float64
	Columns           []string // before Text, on wide screens
}

// Solid returns a bar in one colour. NaN has no length.
func Solid(label, text string, value float64, level Level) Bar {
	return Bar{Label: label, Text: text, Segments: []Segment{{Color: string(level), Value: value}}}
}

// Bars is a chart of horizontal bars on one scale, which starts at 0.
type Bars struct {
	Title, Note string
	Rows        []Bar
	Mark        float64 // a limit to draw in every row, if set
	Full        bool    // the chart takes the page's whole width
	Legend      []Segment
}

// Bars adds a chart.
func (p *Page) Bars(b Bars) {
	scale := 1.1 * b.Mark
	for _, row := range b.Rows {
		sum := 0.0
		for _, s := range row.Segments {
			sum += length(s.Value)
		}
		scale = max(scale, sum, length(row.High))
	}
	percent := func(v float64) float64 { return 100 * length(v) / cmp.Or(scale, 1) }
	p.printf(`<figure%s>%s<div class="bars">`, attribute(b.Full, "full"), element("h3", b.Title))
	for _, row := range b.Rows {
		p.printf("\n<span>%s %s</span><div class=\"track\">", html.EscapeString(row.Label), element("small", row.Hint))
		for _, s := range row.Segments {
			p.printf("%s", s.swatch(fmt.Sprintf("width:%.2f%%", percent(s.Value))))
		}
		if row.High > 0 {
			p.printf(`<u style="left:%.2f%%;width:%.2f%%"></u>`, percent(row.Low), percent(row.High-row.Low))
		}
		if b.Mark > 0 {
			p.printf(`<b style="left:%.2f%%"></b>`, percent(b.Mark))
		}
		p.printf("</div><span>%s</span>", element("em", row.Columns...)+element("span", row.Text))
	}
	p.printf(`</div><div class="legend">`)
	for _, s := range b.Legend {
		p.printf("<span>%s%s</span>", s.swatch(""), html.EscapeString(s.Name))
	}
	p.printf("</div>%s</figure>\n", element("p", b.Note))
}

func (s Segment) swatch(size string) string {
	return fmt.Sprintf(`<i%s title="%s" style="--c:var(--%s,var(--quiet));%s"></i>`,
		attribute(s.Waiting, "waiting"), html.EscapeString(s.Name), html.EscapeString(s.Color), size)
}

func length(v float64) float64 {
	if v > 0 && !math.IsInf(v, 0) {
		return v
	}
	return 0
}

// Duration formats microseconds with three digits, or as a dash if there are none.
func Duration(micros float64) string {
	switch {
	case length(micros) == 0:
		return "-"
	case micros < 1:
		return "<1\u00a0µs"
	case micros < 999.5:
		return fmt.Sprintf("%.0f\u00a0µs", micros)
	case micros < 999500:
		return chart.Number(micros/1e3) + "\u00a0ms"
	}
	return chart.Number(micros/1e6) + "\u00a0s"
}

// Store writes the page to a file, or its Panels if the name ends in .svg. It does nothing for an empty path.
func (p *Page) Store(path string) error {
	if path == "" || filepath.Ext(path) == ".svg" {
		return chart.Report{Title: p.Title, Panels: p.Panels}.Store(path)
	}
	text := `<!doctype html><html lang="en"><head><meta charset="utf-8">` +
		`<meta name="viewport" content="width=device-width,initial-scale=1">` + element("title", p.Title) +
		"<style>\n" + style + "</style></head><body>" + element("h1", p.Title) + p.verdicts.String() + p.body.String() +
		"</section></body></html>\n"
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		return fmt.Errorf("save report: %w", err)
	}
	return nil
}
