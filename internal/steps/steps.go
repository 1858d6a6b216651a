// Package steps names the steps of a request, and divides the mean request's time among them. The benchmark and the
// live page both use it.
package steps

import (
	"cmp"
	"slices"

	"sluice/internal/gates"
)

const (
	// Outside is what the clients measured beyond the members' time.
	Outside = "client and network"
	// Members is the whole time of members that report no steps.
	Members = "members"
)

// Step is a span of a trace. Its group is its box on the live page, and its series in an SVG file.
type Step struct {
	Name    string `json:"name"`
	Group   string `json:"group"`
	Meaning string `json:"meaning,omitempty"`
}

// Table has the steps in the order of a request.
var Table = []Step{
	{gates.Uploads, "RPC", "memory for a large request"},
	{gates.RunningWrites, "RPC", "memory to run a write"},
	{gates.Decompression, "RPC", "a core to decompress the request"},
	{"receive", "RPC", "validation and authentication"},
	{gates.NotReady, "RPC", "the member is starting"},
	{gates.WriteResponses, "RPC", "memory for a large response"},
	{gates.PrefixQuota, "RPC", "room in a prefix quota"},
	{gates.VolumeReserve, "RPC", "room on the volume"},
	{"queue", "propose", "in the propose mailbox"},
	{"propose", "propose", "joining a batch"},
	{"forward", "peers", "a follower's round trip to the leader"},
	{"replicate", "replicate", "appending to the Raft log"},
	{"persist", "persist", "apart from write and fsync"},
	{"write", "persist", "writing the WAL"},
	{"fsync", "persist", "syncing the WAL"},
	{"quorum", "peers", "until a majority has the entry"},
	{"commit", "apply", "in the apply mailbox"},
	{"apply", "apply", "updating the state"},
	{"consensus", "peers", "no leader, or no timestamps"},
	{"barrier", "peers", "the leader confirms a read"},
	{"catchup", "apply", "applying up to the read index"},
	{"admission", "read", "memory for a large read"},
	{"read", "read", "reading and encoding keys"},
	{"reply", "RPC", "waking the handler, responding"},
	{Members, "RPC", "this version reports no steps"},
	{Outside, Outside, "the rest of the clients' mean"},
}

// Of returns the step with a name. One that is not in the table has no meaning.
func Of(name string) Step {
	if i := index(name); i >= 0 {
		return Table[i]
	}
	return Step{Name: name, Group: "RPC"}
}

// Compare orders names as in a request. A step that is not in the table comes just before the reply.
func Compare(a, b string) int {
	return cmp.Or(cmp.Compare(position(a), position(b)), cmp.Compare(a, b))
}

func position(name string) int {
	if i := index(name); i >= 0 {
		return 2 * i
	}
	return 2*index("reply") - 1
}

func index(name string) int {
	return slices.IndexFunc(Table, func(s Step) bool { return s.Name == name })
}
