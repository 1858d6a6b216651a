package fence

import (
	"cmp"
	"io"
)

// Writer returns a writer that fails with ErrFenced while the member is fenced. It aborts a copy of the database that
// began before the fence.
func (f *Fence) Writer(w io.Writer) io.Writer { return writer{f, w} }

// Copy writes a database to w through Writer. It restores ErrFenced, which bbolt reduces to text.
func (f *Fence) Copy(w io.Writer, database io.WriterTo) (int64, error) {
	n, err := database.WriteTo(f.Writer(w))
	if err != nil {
		err = cmp.Or(f.Err(), err)
	}
	return n, err
}

type writer struct {
	fence *Fence
	to    io.Writer
}

func (w writer) Write(p []byte) (int, error) {
	if err := w.fence.Err(); err != nil {
		return 0, err
	}
	return w.to.Write(p)
}
