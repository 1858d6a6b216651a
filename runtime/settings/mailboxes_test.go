package settings

import (
	"strings"
	"testing"

	"sluice/internal/mailboxes"
)

func TestEveryMailboxSettingIsInBothTables(t *testing.T) {
	used := map[string]bool{}
	for box := range mailboxes.All() {
		for _, name := range append(box.Settings(), box.Batch) {
			used[name] = true
			if s, _ := Lookup(name); name != "" && !s.Tunable {
				t.Errorf("mailbox %s: add a tunable Spec for %s to runtime/settings/table_pipeline.go", box.Name, name)
			}
		}
	}
	for s := range All() {
		if strings.HasPrefix(s.Name, "mailbox-") && !used[s.Name] {
			t.Errorf("%s sizes no mailbox: name it in a row of internal/mailboxes/table.go", s.Name)
		}
	}
}
