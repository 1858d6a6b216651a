package lineage

import (
	"math"
	"math/rand/v2"

	"sluice/internal/datadir"
)

// Place identifies a member's data directory.
type Place struct {
	SnapDir             string
	MemberID, ClusterID uint64
}

// file is the content of datadir.Lineage.
type file struct {
	Cluster uint64 `json:"cluster"`
	claim
	// Rivals are the members that were refused, and have neither returned with this cluster's data nor been removed.
	Rivals map[uint64]rival `json:"rivals,omitempty"`
}

// read returns false, and a directory without an ID, if the file is missing, unreadable or that of another member.
func (p Place) read() (f file, found bool, err error) {
	found, err = datadir.ReadJSON(p.SnapDir, datadir.Lineage, &f)
	if !found || err != nil || f.Member != p.MemberID || f.Cluster != p.ClusterID {
		return p.file(unidentified), false, err
	}
	return f, true, nil
}

func (p Place) file(directory directoryID) file {
	return file{Cluster: p.ClusterID, claim: claim{Member: p.MemberID, Directory: directory}}
}

// identify gives the directory a new ID. That is durable before any peer learns it.
func (p Place) identify() (file, error) {
	f := p.file(1 + rand.N[directoryID](math.MaxUint32))
	return f, p.write(f)
}

func (p Place) write(f file) error { return datadir.WriteJSON(p.SnapDir, datadir.Lineage, f) }

// Describe is like Keeper.Describe, for a member that is not running.
func (p Place) Describe() string {
	f, _, _ := p.read() // the next start logs an error
	return f.encode()
}
