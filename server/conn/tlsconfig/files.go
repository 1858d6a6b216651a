package tlsconfig

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"sluice/internal/keyfile"
)

// settleDelay is how long changed files must stay the same before they are used. It hides a write in progress, such
// as a bundle that has only its first certificate yet.
const settleDelay = 50 * time.Millisecond

// Kinds of credentials, as shown in logs and metrics.
const (
	kindCertificate = "certificate"
	kindCA          = "ca"
	kindCRL         = "crl"
	kindKey         = "key"
)

// validity is the period in which a credential is valid. It is zero for one that does not expire.
type validity struct {
	from, until time.Time
	subject     string // of the certificate or list that sets the period, if its file has several
}

func (v validity) includes(t time.Time) bool { return !t.Before(v.from) && !t.After(v.until) }

// status describes a credential for the metrics.
type status struct {
	kind, file string
	validity   validity // of the version in force
	err        error    // why the files are not in force; nil if they are
	skipped    error    // lists the parts that the version in force lacks; nil if it is whole
}

// version is the content of a credential's files at one time.
type version struct {
	files      []keyfile.File // in the order of the paths
	skippedMax int
	skipped    error
}

// tolerate returns nil instead of an error that only lists unusable parts, unless there are too many. The first version
// may have any number, so that a member which has been running with such a file still starts. A later one may have no
// more than the version in force, or it could drop a CA.
func (v *version) tolerate(err error) error {
	if keyfile.Fatal(err) || keyfile.Skipped(err) > v.skippedMax {
		return err
	}
	v.skipped = err
	return nil
}

// credential is the last good value parsed from a group of files. Files are compared by content, so it does not matter
// whether they are rewritten, renamed or reached through a changed symbolic link.
type credential[T any] struct {
	// Fixed.
	paths []string // an empty path stands for empty content
	// parse also gets the value in force, which is nil at first.
	parse  func(v *version, old *T) (*T, validity, error)
	log    *zap.Logger
	static bool // a path is a pipe or device, which can be read only once

	mu       sync.Mutex     // guards the rest; handshakes and the poller read and write
	contents []keyfile.File // last read, whether good or bad
	value    *T             // nil if no version was good yet
	status   status
}

// load reads the files for the first time.
func (c *credential[T]) load() error {
	c.static = !Rereadable(c.paths...)
	contents, err := readFiles(c.paths)
	if err == nil {
		c.contents = contents
		err = c.use(contents)
	}
	c.status.err = err
	return err
}

// use puts contents in force, unless it returns an error.
func (c *credential[T]) use(contents []keyfile.File) error {
	v := version{files: contents, skippedMax: math.MaxInt}
	if c.value != nil {
		v.skippedMax = keyfile.Skipped(c.status.skipped)
	}
	value, valid, err := c.parse(&v, c.value)
	if err != nil {
		return err
	}
	c.value, c.status.validity, c.status.err, c.status.skipped = value, valid, nil, v.skipped
	if v.skipped != nil {
		c.log.Warn("cannot load a part of the credentials; the rest is in force",
			append(c.fields(), zap.Error(v.skipped))...)
	}
	return nil
}

// current checks the files and returns the value in force. The pointer changes only when the value does.
func (c *credential[T]) current() *T {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refresh(false)
	return c.value
}

// poll checks the files. It retries rejected contents, because a certificate can become valid with time.
func (c *credential[T]) poll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refresh(c.status.err != nil)
}

// inForce is like current, but does not check the files.
func (c *credential[T]) inForce() *T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.value
}

func (c *credential[T]) describe() status {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.status
}

func (c *credential[T]) refresh(retry bool) {
	if c.static {
		return
	}
	contents, err := rereadFiles(c.paths)
	if err != nil {
		c.contents = nil
		c.reject(err)
		return
	}
	if !sameContents(contents, c.contents) {
		time.Sleep(settleDelay)
		if again, err := rereadFiles(c.paths); err != nil || !sameContents(contents, again) {
			return // still being written
		}
	} else if !retry {
		return
	}
	c.contents = contents
	if err := c.use(contents); err != nil {
		c.reject(err)
		return
	}
	fields := c.fields()
	if until := c.status.validity.until; !until.IsZero() {
		fields = append(fields, zap.Time("expires", until))
	}
	c.log.Info("reloaded credentials", fields...)
}

// reject keeps the value in force, and warns once for each cause.
func (c *credential[T]) reject(err error) {
	if c.status.err == nil || c.status.err.Error() != err.Error() {
		c.log.Warn("cannot reload credentials; the last good version stays in force",
			append(c.fields(), zap.Error(err))...)
	}
	c.status.err = err
}

func (c *credential[T]) fields() []zap.Field {
	return []zap.Field{zap.String("kind", c.status.kind), zap.String("path", c.status.file)}
}

func sameContents(a, b []keyfile.File) bool {
	return slices.EqualFunc(a, b, func(a, b keyfile.File) bool { return bytes.Equal(a.Data, b.Data) })
}

// Rereadable reports whether none of the paths is a pipe, socket or device.
func Rereadable(paths ...string) bool {
	return !slices.ContainsFunc(paths, func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && !info.Mode().IsRegular() && !info.IsDir()
	})
}

// rereadFiles is readFiles for a running process, which must not block on a pipe.
func rereadFiles(paths []string) ([]keyfile.File, error) {
	for _, path := range paths {
		if !Rereadable(path) {
			return nil, fmt.Errorf("%s is not a regular file", path)
		}
	}
	return readFiles(paths)
}

func readFiles(paths []string) (contents []keyfile.File, err error) {
	contents = make([]keyfile.File, len(paths))
	for i, path := range paths {
		if contents[i], err = keyfile.Read(path); err != nil {
			return nil, err
		}
	}
	return contents, nil
}
