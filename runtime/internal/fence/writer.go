package fence

import "io"

// Writer returns a writer that fails with ErrFenced while the member is fenced. It aborts a copy of the database that
// began before the fence.
func (f *Fence) Writer(w io.Writer) io.Writer { return writer{f, w} }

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
