package event

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"strings"
	"time"

	"sluice/internal/text"
)

// A Log keeps separateMax events of a series apart within seriesSpan. It combines further ones by the minute.
const (
	separateMax = 5
	seriesSpan  = 10 * time.Minute
)

// Act returns a repeatable event whose text begins with the client, which is described as within a sentence.
func Act(kind Kind, client, format string, args ...any) Event {
	subject := client
	if strings.HasPrefix(client, "the ") || strings.HasPrefix(client, "a ") { // a name keeps its case
		subject = strings.ToUpper(client[:1]) + client[1:]
	}
	e := New(kind, "%s %s", subject, fmt.Sprintf(format, args...))
	e.Client = client
	return e.Repeatable(client)
}

// Repeatable makes the event part of a series, whose repeats a Log combines. The subject names no key. The series spans
// all members, unless the subject contains Member.
func (e Event) Repeatable(subject string) Event {
	e.series = string(e.Kind) + " " + subject
	return e
}

// repeats reports whether the series of e has used up its separate events.
func (e Event) repeats(earlier []Event) bool {
	n := 0
	for _, other := range earlier {
		if other.series == e.series && e.At.Sub(other.At) < seriesSpan {
			n += max(other.Count, 1)
		}
	}
	return e.series != "" && n >= separateMax
}

// The changes of a member.
const (
	Added          = "added"
	AddedAsLearner = "added as a learner"
	Promoted       = "promoted"
	Updated        = "given other peer URLs"
	Removed        = "removed"
)

// MemberChange returns the event of a change of the membership. name and client may be empty.
func MemberChange(id uint64, name string, peerURLs []string, change, client string) Event {
	by := ""
	if client != "" {
		by = " by " + client
	}
	e := New(Membership, "The member %s was %s%s.", cmp.Or(name, text.Hex(id)), change, by)
	e.Client = client
	if change == Added || change == AddedAsLearner {
		e.Planned = cmp.Or(name, text.Hex(id))
	}
	return e.Keyed("%x %s %x", id, change, crc32.ChecksumIEEE(fmt.Append(nil, peerURLs)))
}

// On returns the event with a member's name in place of Member.
func (e Event) On(member string) Event {
	for _, field := range []*string{&e.Text, &e.Key, &e.Client, &e.Planned} {
		*field = strings.Replace(*field, Member, member, 1)
	}
	return e
}

// Merge joins two reports that have the same Key. Merging a report again changes nothing. It prefers the report that
// names the client, and then the earlier one. Of combined repeats, it keeps the largest and the higher Count.
func (e Event) Merge(other Event) Event {
	count := max(e.Count, other.Count)
	switch {
	case count > 0:
		if cmp.Or(cmp.Compare(other.Keys, e.Keys), other.At.Compare(e.At), cmp.Compare(other.Count, e.Count)) > 0 {
			e = other
		}
		e.Count = count
	case (e.Client == "") != (other.Client == ""):
		if e.Client == "" {
			e = other
		}
	case other.At.Before(e.At):
		e = other
	}
	return e
}

// Covers reports whether another report with the same Key adds nothing to e, apart from its time.
func (e Event) Covers(other Event) bool {
	return e.Count >= other.Count && e.Keys >= other.Keys && (e.Client != "" || other.Client == "")
}

// ForReader returns a stored event as it is shown, with its whole Text. Call it once.
func (e Event) ForReader(hideKeys bool) Event {
	if hideKeys {
		e.Command = ""
	} else if e.Names != "" {
		e.Text = strings.TrimSuffix(e.Text, ".") + e.Names + "."
	}
	e.Names = ""
	if e.Count > 1 {
		e.Text += fmt.Sprintf(" This is the %s of at least %d such events in that minute.",
			map[bool]string{true: "largest", false: "latest"}[e.Keys > 0], e.Count)
	}
	return e
}
