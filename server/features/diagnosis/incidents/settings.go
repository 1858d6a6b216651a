package incidents

import (
	"cmp"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sluice/internal/event"
	"sluice/internal/text"
)

// settingsFile has the settings of the last start, as a JSON object. Its loss costs only one event.
const settingsFile = "settings"

// NoteSettings stores the settings with which the member starts, and returns the event of any change since the last
// start. Only a reader who may see keys gets the values, because rules name keys.
func (h *History) NoteSettings(given map[string]string) (_ event.Event, changed bool) {
	var before map[string]string
	path := filepath.Join(string(h.dir), settingsFile)
	stored, _ := fileLimit.Read(path)
	known := json.Unmarshal(stored, &before) == nil && before != nil
	if known && maps.Equal(before, given) {
		return event.Event{}, false
	}
	content, _ := json.Marshal(given) // texts
	_ = os.Mkdir(string(h.dir), 0o700)
	_ = os.WriteFile(path, content, 0o600) // the history logs it if its directory cannot be written
	var names, values []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(
		slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(given))))) {
		if before[name] != given[name] {
			show := func(value string) string { return text.Printable(text.Clip(cmp.Or(value, "the default"))) }
			names, values = append(names, name), append(values, show(given[name])+" instead of "+show(before[name]))
		}
	}
	e := event.New(event.Setting, "{member} started with a change of %s.", text.List(names))
	e.Names = ": " + strings.Join(values, "; ")
	return e, known && names != nil
}
