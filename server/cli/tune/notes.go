package tune

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/internal/text"
	"sluice/runtime/settings"
	"sluice/runtime/shares"
	"sluice/stages/propose"
)

// quota is what a prefix quota covers on a member.
type quota struct {
	Prefix    string `json:"prefix"`
	Keys      int64  `json:"keys"`
	LiveBytes int64  `json:"live_bytes"`
}

// valueLines returns a value as it is printed: the rules one to a line.
func valueLines(name, value string) []string {
	list, err := shares.Parse(value)
	if name != rulesSetting || err != nil || len(list) == 0 {
		return []string{shown(value)}
	}
	var lines []string
	for _, rule := range list {
		lines = append(lines, shares.Format([]propose.Share{rule}))
	}
	return lines
}

// removedRules returns the rules of before whose user or prefix has none in after.
func removedRules(before, after []settings.Value) (removed []string) {
	rules := func(list []settings.Value) []propose.Share {
		v, _ := find(list, rulesSetting)
		rules, _ := shares.Usable(v.Value)
		return rules
	}
	kept := rules(after)
	for _, old := range rules(before) {
		if _, found := shares.Remove(kept, old.Name()); !found {
			removed = append(removed, shares.Format([]propose.Share{old}))
		}
	}
	return removed
}

func isSaved(v settings.Value) bool {
	return v.Restart != nil && v.Restart.Origin == settings.FromSaved
}

// restartNote says what the end of --for or a restart would do to v. It is empty if v would stay as it is without being saved.
func restartNote(v settings.Value) string {
	switch r := v.Restart; {
	case v.Until != nil:
		return fmt.Sprintf("%s returns to %s at %s", v.Name, orNone(v.Then), v.Until.Local().Format(time.TimeOnly))
	case r == nil, r.Value == v.Value && !isSaved(v):
		return ""
	case r.Value == v.Value:
		return fmt.Sprintf("%s is saved. The configuration still says %s, which a new or replaced member would use",
			v.Name, orNone(r.Configured))
	case isSaved(v):
		return fmt.Sprintf("a restart sets %s to the saved value, %s; use --save or --forget", v.Name, orNone(r.Value))
	default:
		return fmt.Sprintf("a restart sets %s to %s (%s)", v.Name, orNone(r.Value), r.Origin)
	}
}

// valueNotes returns the member's remarks on v, and what will end it. A plain change of a size needs no such note,
// unless it leaves a saved value behind.
func (o *options) valueNotes(v settings.Value) (notes []string) {
	if v.Warning != "" {
		notes = append(notes, "warning: "+v.Name+": "+v.Warning)
	}
	if v.Note != "" {
		notes = append(notes, v.Note)
	}
	if v.Until != nil && o.writes() { // one line for all settings
		return append(notes, "the change ends by itself at "+v.Until.Local().Format(time.TimeOnly))
	}
	spec, _ := settings.Lookup(v.Name)
	mentioned := !o.writes() || o.forget || isSaved(v) || v.Name == rulesSetting || spec.Guarded
	if note := restartNote(v); note != "" && mentioned {
		notes = append(notes, note)
	}
	return notes
}

func orNone(value string) string { return cmp.Or(value, "none") }

// notes returns what the members' values do not show: removed rules, what the quotas cover, and the notes that
// ofValue has on each value. Members with the same note share a line.
func notes(results []result, ofValue func(settings.Value) []string) string {
	var lines, prefixes []string
	members := map[string][]string{}
	add := func(r result, line string) {
		if members[line] == nil {
			lines = append(lines, line)
		}
		if !slices.Contains(members[line], r.Name) {
			members[line] = append(members[line], r.Name)
		}
	}
	var usage strings.Builder
	for _, r := range results {
		for _, rule := range r.RemovedRules {
			add(r, "removed the rule "+rule)
		}
		for _, v := range r.Settings {
			for _, note := range ofValue(v) {
				add(r, note)
			}
		}
		for _, q := range r.Quotas {
			if !slices.Contains(prefixes, q.Prefix) { // all members have the same keys
				prefixes = append(prefixes, q.Prefix)
				usage.WriteString(q.describe())
			}
		}
	}
	var out strings.Builder
	for _, line := range lines {
		who := strings.Join(members[line], " ")
		if who == "" { // the command is for one member
			who = "Note"
		}
		out.WriteString(text.Wrap(who+": ", "    ", line))
	}
	return out.String() + usage.String()
}

func (q quota) describe() string {
	covered := fmt.Sprintf("%d keys, %s", q.Keys, text.Bytes(q.LiveBytes))
	switch q.Keys {
	case 0:
		covered = "no keys; if you expect some, check the prefix with sluice usage"
	case 1:
		covered = "1 key, " + text.Bytes(q.LiveBytes)
	}
	return fmt.Sprintf("The quota on %s covers %s.\n", q.Prefix, covered)
}
