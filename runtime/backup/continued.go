package backup

import (
	"os"
	"slices"
	"strings"

	"sluice/internal/durable/smallfile"
)

// continuedName is the marker that names the backups of lost clusters whose data a later one has in full. It is in the
// backup directory, because it must outlast the data directories.
const continuedName = ".sluice-continued"

// Predecessor is a lost cluster whose newest state was restored. Its JSON keys are a peer protocol.
type Predecessor struct {
	Members  []uint64 `json:"members"`  // including the removed ones
	Revision int64    `json:"revision"` // that was restored
}

// MarkContinued lets the backups that p has left in dir expire like those of the cluster that continues it.
func MarkContinued(dir string, p Predecessor) error {
	d := directory{path: dir}
	files, err := listAll(dir)
	if err != nil {
		return err
	}
	var names []string
	marked := d.continued()
	for _, f := range files {
		if slices.Contains(marked, f.name()) || slices.Contains(p.Members, f.member) && f.leadsTo(p.Revision) {
			names = append(names, f.name()+"\n")
		}
	}
	if names == nil {
		return nil
	}
	return d.publish(func(f *os.File) (string, error) {
		if _, err := f.WriteString(strings.Join(names, "")); err != nil {
			return "", err
		}
		return continuedName, f.Sync()
	})
}

// continued returns the names in the marker. An unreadable marker only leaves backups unpruned.
func (d directory) continued() []string {
	text, _ := smallfile.Data.Read(d.join(continuedName))
	return strings.Fields(string(text))
}
