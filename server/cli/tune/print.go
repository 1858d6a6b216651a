package tune

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"sluice/internal/text"
	"sluice/runtime/settings"
)

// valueColumnsMax is the width of a value in a table. Longer values are printed on a line of their own.
const valueColumnsMax = 16

// result is one member's part of the output of --cluster.
type result struct {
	ID       string           `json:"id"`
	Name     string           `json:"name"`
	Settings []settings.Value `json:"settings,omitempty"`
	Error    string           `json:"error,omitempty"`
	// These two are set if the command names the rules.
	RemovedRules []string `json:"removed_rules,omitempty"`
	Quotas       []quota  `json:"quotas,omitempty"`

	err error
}

// fail records err, unless it is nil.
func (r *result) fail(err error) {
	if err != nil {
		r.err, r.Error = err, err.Error()
	}
}

// below returns a value that is too long for its column.
func below(name, value string) string {
	return "    " + strings.Join(valueLines(name, value), "\n    ") + "\n"
}

// row is a line of a table, and the text that follows it.
type row struct {
	cells []string
	below string
}

func table(rows []row) string {
	widths := make([]int, len(rows[0].cells))
	for _, r := range rows {
		for i, cell := range r.cells {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	var out strings.Builder
	for _, r := range rows {
		line := ""
		for i, cell := range r.cells {
			line += fmt.Sprintf("%-*s", widths[i]+2, cell)
		}
		out.WriteString(strings.TrimRight(line, " ") + "\n" + r.below)
	}
	return out.String()
}

func isRoutine(name string) bool {
	spec, _ := settings.Lookup(name)
	return spec.Routine
}

// byUse orders the names of settings: first those that people change, then the others.
func byUse(a, b string) int {
	switch {
	case isRoutine(a) == isRoutine(b):
		return strings.Compare(a, b)
	case isRoutine(a):
		return -1
	}
	return 1
}

// settingsTable is table for a heading and rows in the order of byUse. It marks where the second part begins.
func settingsTable(rows []row) string {
	rare := slices.IndexFunc(rows[1:], func(r row) bool { return !isRoutine(r.cells[0]) })
	if rare > 0 {
		rows[rare].below += "\nSizes and limits that rarely need a change:\n"
	}
	return table(rows)
}

// settingsText lists one member's settings. describe adds each setting's meaning.
func settingsText(list []settings.Value, describe bool) string {
	rows := []row{{cells: []string{"NAME", "VALUE", "UNIT", "RANGE", "ORIGIN"}}}
	for _, v := range slices.SortedFunc(slices.Values(list), func(a, b settings.Value) int { return byUse(a.Name, b.Name) }) {
		bounds := ""
		if v.Min != "" {
			bounds = v.Min + " .. " + v.Max
		}
		r := row{cells: []string{v.Name, shown(v.Value), string(v.Unit), bounds, string(v.Origin)}}
		if len(v.Value) > valueColumnsMax {
			r.cells[1], r.below = "(below)", below(v.Name, v.Value)
		}
		if v.At != nil {
			r.below += text.Wrap("    ", "    ",
				fmt.Sprintf("changed from %s at %s by %s", shown(v.Start), v.At.Format("2006-01-02 15:04:05"), v.By))
		}
		if v.Effective != "" {
			r.below += "    in effect: " + v.Effective + "\n"
		}
		if v.Warning != "" {
			r.below += text.Wrap("    warning: ", "    ", v.Warning)
		}
		for _, note := range []string{v.Note, restartNote(v)} {
			if note != "" {
				r.below += text.Wrap("    ", "    ", note)
			}
		}
		if describe {
			r.below += text.Wrap("    ", "    ", v.Help)
		}
		rows = append(rows, r)
	}
	if describe {
		return table(rows)
	}
	return settingsTable(rows) + "\nsluice tune NAME describes a setting.\n"
}

// changesText reports each member's result of a change. Consecutive members with the same rules share their listing.
func changesText(results []result) string {
	rules := func(r result) string {
		v, _ := find(r.Settings, rulesSetting)
		return v.Value
	}
	var out strings.Builder
	for i, r := range results {
		message := "failed: " + r.Error
		if r.Error == "" {
			message = "ok:"
		}
		for _, v := range r.Settings {
			if v.Name == rulesSetting && v.Value != "" {
				v.Value = "(below)"
			}
			message += " " + v.Name + "=" + v.Value
		}
		out.WriteString(text.Wrap(r.Name+": ", "    ", message))
		if rules(r) != "" && (i == len(results)-1 || rules(results[i+1]) != rules(r)) {
			out.WriteString(below(rulesSetting, rules(r)))
		}
	}
	return out.String()
}

// clusterText lists the settings of all members. Where members differ, each value has a line.
func clusterText(results []result) string {
	var names []string
	var failed []result
	holders := map[string]map[string][]string{} // members by setting and value
	adapted := ""
	for _, r := range results {
		if r.Error != "" {
			failed = append(failed, r)
		}
		for _, v := range r.Settings {
			if holders[v.Name] == nil {
				names, holders[v.Name] = append(names, v.Name), map[string][]string{}
			}
			holders[v.Name][v.Value] = append(holders[v.Name][v.Value], r.Name)
			if v.Effective != "" {
				adapted += fmt.Sprintf("%s: %s=%s is in effect\n", r.Name, v.Name, v.Effective)
			}
		}
	}
	if len(names) == 0 {
		return changesText(failed)
	}
	slices.SortFunc(names, byUse)
	rows := []row{{cells: []string{"NAME", "VALUE", "MEMBERS"}}}
	for _, name := range names {
		for _, value := range slices.Sorted(maps.Keys(holders[name])) {
			members := holders[name][value]
			r := row{cells: []string{name, shown(value), strings.Join(members, " ")}}
			if len(value) > valueColumnsMax {
				r.cells[1], r.below = "(below)", below(name, value)
			}
			if len(members) == len(results) {
				r.cells[2] = "all"
			} else if len(r.cells[2]) > text.Columns/3 {
				r.cells[2], r.below = "(below)", r.below+text.Wrap("    ", "    ", r.cells[2])
			}
			rows = append(rows, r)
		}
	}
	return settingsTable(rows) + adapted + changesText(failed)
}

func shown(value string) string { return cmp.Or(value, "-") }
