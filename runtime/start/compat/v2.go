package compat

import (
	"encoding/json"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/apply/members"
	"sluice/stages/wire"
)

// v2Traces is what etcd's v2 store has left in a directory. Up to 3.5, every member announces itself through that
// store at each start, even with the v2 API off.
type v2Traces struct {
	used bool
	keys bool // clients have written to it
}

func (d *Directory) findV2(version members.Version) (found v2Traces) {
	var image struct {
		Root struct {
			Children map[string]struct{ Children map[string]struct{} }
		}
		Stats struct{ GetsSuccess uint64 }
	}
	if json.Unmarshal(d.snapshot.GetData(), &image) == nil {
		found.keys = len(image.Root.Children["1"].Children) > 0
		// Later releases and restores build this image from the database, so nothing has ever read from their store.
		found.used = found.keys || image.Stats.GetsSuccess > 0
	}
	// A sole member may not have read from it either. A later release would have raised the cluster version at once.
	if version.Minor > 0 && version.Less(oldest) && d.log.Snapshot.Term > 1 && len(d.snapshotMembers()) == 1 {
		found.used = true
	}
	for _, e := range d.log.Contents.Entries {
		if r, ok := v2Request(e); ok {
			found.used = true
			found.keys = found.keys || strings.HasPrefix(r.Path, "/1/") && (r.Method == "PUT" || r.Method == "POST")
		}
	}
	return found
}

func v2Request(e *raftpb.Entry) (wire.V2Request, bool) {
	if e.GetType() != raftpb.EntryNormal {
		return wire.V2Request{}, false
	}
	return wire.DecodeV2(e.Data)
}

// clusterVersion returns the newest committed cluster version. It is 0.0 or 3.0 in a cluster that has not decided.
func (d *Directory) clusterVersion() members.Version {
	const fieldClusterVersionSet = 1300 // of InternalRaftRequest
	text := d.db.members.ClusterVersion()
	for _, e := range d.log.Contents.Entries {
		if e.GetIndex() <= d.db.index || e.GetIndex() > d.log.Contents.HardState.Commit {
			continue
		}
		var r wire.Request
		if e.GetType() == raftpb.EntryNormal && wire.Has(e.Data, fieldClusterVersionSet) && r.Decode(e.Data) == nil {
			text = r.Other.GetClusterVersionSet().GetVer()
		}
	}
	version, _ := members.ParseVersion(text)
	return version.Release()
}

// databaseIsCurrent reports whether the database has applied every request of a v3 client that the log holds.
func (d *Directory) databaseIsCurrent() bool {
	for _, e := range d.log.Contents.Entries {
		if e.GetIndex() > d.db.index && e.GetType() == raftpb.EntryNormal && len(e.Data) > 0 {
			if _, v2 := v2Request(e); !v2 {
				return false
			}
		}
	}
	return d.db.index > 0 && d.db.index >= d.log.Snapshot.Index
}
