package snapshots

import (
	"encoding/json"
	"strconv"

	"sluice/stages/apply/members"
)

// Members returns the members in the payload of a raft snapshot, or nil if it has none. It is the inverse of Data.
func Members(image []byte) (list []members.Member) {
	type node struct {
		Value    string
		Children map[string]node
	}
	var store struct{ Root node }
	if json.Unmarshal(image, &store) != nil {
		return nil
	}
	for name, dir := range store.Root.Children["0"].Children["members"].Children {
		id, err := strconv.ParseUint(name, 16, 64)
		m := members.Member{ID: id}
		if err != nil || json.Unmarshal([]byte(dir.Children["raftAttributes"].Value), &m) != nil {
			return nil
		}
		_ = json.Unmarshal([]byte(dir.Children["attributes"].Value), &m) // absent until the member has started
		list = append(list, m)
	}
	return list
}
