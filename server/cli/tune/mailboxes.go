package tune

import (
	"fmt"
	"strings"

	"sluice/internal/mailboxes"
	"sluice/runtime/settings"
)

// settingFor translates the name of a mailbox, with or without "mailbox-", into the setting that sizes it. With
// "-bytes" appended, it means the mailbox's byte limit. Any other name is returned as it is. The error says why a
// mailbox has no such setting.
func settingFor(name string) (string, error) {
	if _, isSetting := settings.Lookup(name); isSetting {
		return name, nil
	}
	if _, isSetting := settings.Lookup("mailbox-" + name); isSetting {
		return "mailbox-" + name, nil
	}
	box, bytes := strings.CutSuffix(strings.TrimPrefix(name, "mailbox-"), "-bytes")
	switch limits, found := mailboxes.Lookup(box); {
	case !found:
		return name, nil
	case limits.Capacity == "":
		return "", fmt.Errorf("the mailbox %s %s", box, limits.Reason)
	case !bytes:
		return limits.Capacity, nil
	case limits.Bytes == "":
		return "", fmt.Errorf("the mailbox %s has no setting in bytes; %s sets its capacity", box, limits.Capacity)
	default:
		return limits.Bytes, nil
	}
}

// resolveMailboxes replaces the names of mailboxes in the arguments by those of their settings.
func (o *options) resolveMailboxes() (err error) {
	for i, name := range o.names {
		if o.names[i], err = settingFor(name); err != nil {
			return unchanged(err)
		}
	}
	changes := map[string]string{}
	for name, value := range o.changes {
		setting, err := settingFor(name)
		if err != nil {
			return unchanged(err)
		}
		if other, twice := changes[setting]; twice && other != value {
			return unchanged(fmt.Errorf("two arguments give %s different values", setting))
		}
		changes[setting] = value
	}
	o.changes = changes
	return nil
}
