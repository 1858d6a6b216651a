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

// Reader returns a reader of database that fails with ErrFenced while the member is fenced.
func (f *Fence) Reader(database io.ReadCloser) io.ReadCloser { return reader{f, database} }

type reader struct {
	fence *Fence
	io.ReadCloser
}

// Read checks the fence afterwards, because a read can wait for long.
func (r reader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	if fenced := r.fence.Err(); fenced != nil && err == nil {
		_ = r.Close() // the copy must not continue if the fence is lifted
		return 0, fenced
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
