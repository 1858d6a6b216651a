package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Image is the content of a data directory at one moment, by relative path.
type Image map[string]imageEntry

type imageEntry struct {
	dir  bool
	data []byte // without the zeros at its end
	size int64
	link string // another name of the same inode, or empty
}

// Copy takes an image of the data directory, as a volume snapshot does. The member may be running.
func (m *Member) Copy() (image Image) {
	m.cluster.frozen(func() { image = readImage(m.Dir, "") })
	return image
}

// Restore replaces the data directory of a stopped member. A nil image leaves it empty.
func (m *Member) Restore(image Image) {
	must(os.RemoveAll(m.Dir))
	image.putBack(m.Dir)
}

// readImage reads dir. If links is not empty, it keeps a hard link to each file there, so that putBack restores the
// same inodes, and the directory does not look like a copy.
func readImage(dir, links string) Image {
	image := Image{}
	must(filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		name := path[len(dir):]
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case d.IsDir():
			image[name] = imageEntry{dir: true}
		case d.Type().IsRegular():
			data, err := os.ReadFile(path)
			entry := imageEntry{data: bytes.Clone(trimZeros(data)), size: int64(len(data))}
			if links != "" {
				entry.link = fmt.Sprint(links, ".", len(image))
				err = errors.Join(err, os.Link(path, entry.link))
			}
			image[name] = entry
			return err
		}
		return nil
	}))
	return image
}

func trimZeros(data []byte) []byte {
	for page := make([]byte, 4096); bytes.HasSuffix(data, page); {
		data = data[:len(data)-len(page)]
	}
	return data
}

// putBack makes dir equal to the image.
func (image Image) putBack(dir string) {
	var surplus []string
	must(filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err == nil && !image[path[len(dir):]].dir {
			surplus = append(surplus, path)
		}
		return nil
	}))
	for _, path := range surplus {
		must(os.RemoveAll(path))
	}
	for name, entry := range image {
		path := dir + name
		if entry.dir {
			must(os.MkdirAll(path, 0o700))
			continue
		}
		must(os.MkdirAll(filepath.Dir(path), 0o700))
		if entry.link != "" {
			must(os.Rename(entry.link, path))
		}
		must(os.WriteFile(path, entry.data, 0o600))
		must(os.Truncate(path, entry.size))
	}
}
