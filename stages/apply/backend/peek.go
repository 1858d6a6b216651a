package backend

import (
	"cmp"
	"os"

	"sluice/stages/apply/backend/internal/boltfile"
)

// Peek is like ReadFile, but reads only the pages that fn needs, so it can miss damage. FileInfo has only the index
// and the term.
func Peek(h *os.File, fn func(Reader, FileInfo) error) error {
	return inspect(h, func(tree *boltfile.File) error {
		meta, err := readMeta(tree)
		if err = cmp.Or(err, meta.unsupported); err != nil {
			return err
		}
		r := &treeReader{tree: tree}
		err = fn(r, FileInfo{Index: meta.index, Term: meta.term})
		return cmp.Or(r.err, err)
	})
}
