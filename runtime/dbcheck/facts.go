package dbcheck

import (
	"context"
	"encoding/binary"
	"errors"

	"sluice/internal/changed"
	"sluice/stages/apply"
	"sluice/stages/apply/alarms"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
)

// Facts describes a sound database.
type Facts struct {
	Index, Term     uint64 // the consistent index and its term
	Revision        int64  // 1 before the first write
	CompactRevision int64  // 0 before the first compaction
	Members         *members.Table
	Alarms          []alarms.Alarm
	StorageVersion  string // empty in the format of etcd 3.5, and before a cluster version is known
	AuthEnabled     bool
	HasRecords      bool  // bucket key is not empty
	MetaPageLost    bool  // one meta page is invalid, as after a power loss; the facts are those of the other
	SumDiffers      bool  // a key, value, user, role or lease has changed; only with Options.AllowChanged
	HasTrailer      bool  // verified unless Options.Trailer is IgnoreTrailer
	Bytes           int64 // the size of the file without its trailer
}

// readFacts checks every record of r. The result does not alias r.
func readFacts(ctx context.Context, r backend.Reader, info backend.FileInfo) (Facts, error) {
	err := apply.CheckDatabase(ctx, r)
	sumDiffers := errors.Is(err, changed.ErrSum)
	if err != nil && !sumDiffers {
		return Facts{}, err
	}
	membership, err := members.Load(r, nil, 0, 0)
	if err != nil {
		return Facts{}, err
	}
	raised, err := alarms.Load(r, nil)
	if err != nil {
		return Facts{}, err
	}
	compacted := max(
		mainRevision(r.Get(backend.Meta, []byte("finishedCompactRev"))),
		mainRevision(r.Get(backend.Meta, []byte("scheduledCompactRev"))))
	return Facts{
		Index: info.Index, Term: info.Term,
		Revision: max(1, mainRevision(info.LastKey), compacted), CompactRevision: compacted,
		Members: membership.Table(), Alarms: raised.Alarms(),
		StorageVersion: string(r.Get(backend.Meta, []byte("storageVersion"))),
		AuthEnabled:    string(r.Get(backend.Auth, []byte("authEnabled"))) == "\x01",
		HasRecords:     info.LastKey != nil,
		MetaPageLost:   info.MetaPageLost,
		SumDiffers:     sumDiffers,
	}, nil
}

// mainRevision returns the main part of an encoded revision, or 0 if there is none.
func mainRevision(encoded []byte) int64 {
	if len(encoded) < 8 {
		return 0
	}
	return int64(binary.BigEndian.Uint64(encoded))
}
