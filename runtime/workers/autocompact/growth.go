package autocompact

import "slices"

const (
	// marksPerQuota sets the growth between two marks.
	marksPerQuota = 200
	// marksMax covers more growth than a plan asks about.
	marksMax = marksPerQuota / 10
)

// growth records by how much the occupied space has grown since recent revisions.
type growth struct {
	marks []mark // oldest first
	low   int64  // the least occupied space since the newest mark
	total int64  // all growth up to the newest mark
}

// mark is the total growth at a revision.
type mark struct{ revision, total int64 }

func (g *growth) observe(revision, occupied, quota int64) {
	g.low = min(g.low, occupied)
	if occupied-g.low <= quota/marksPerQuota {
		return
	}
	g.total, g.low = g.total+occupied-g.low, occupied
	g.marks = append(g.marks[max(len(g.marks)-marksMax, 0):], mark{revision, g.total})
}

// before returns a recent revision after which the occupied space has grown by at least bytes, or 0.
func (g *growth) before(bytes int64) int64 {
	for _, m := range slices.Backward(g.marks) {
		if g.total-m.total >= bytes {
			return m.revision
		}
	}
	return 0
}
