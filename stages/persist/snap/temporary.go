package snap

import (
	"io"
	"regexp"
)

// BallastName is a file that a running member keeps in the directory and deletes when the volume is full. etcd removes
// it at start-up because of its prefix.
const BallastName = prefixTemp + ".ballast"

// temporaryName matches the files that Sluice and etcd write while they receive, create or defragment a database.
var temporaryName = regexp.MustCompile(`^(tmp[0-9]+|tmp[0-9a-f]{16}-[0-9]+|db\.tmp(\.[0-9]+)?)$`)

// RemoveTemporary removes the temporary files that a crash has left, and returns their names. It keeps
// other files whose names merely start like theirs.
func (d *Dir) RemoveTemporary() ([]string, error) {
	return d.remove(func(name string) bool { return name == BallastName || temporaryName.MatchString(name) })
}

// checkedWriter asks before each write whether the volume has room for it.
type checkedWriter struct {
	io.Writer
	checkRoom func(bytes int64) error
}

func (w checkedWriter) Write(p []byte) (int, error) {
	if err := w.checkRoom(int64(len(p))); err != nil {
		return 0, err
	}
	return w.Writer.Write(p)
}
