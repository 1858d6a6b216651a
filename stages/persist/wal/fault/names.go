package fault

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"sluice/stages/persist/wal"
)

// isDir reports whether name is a directory. The root and the working directory always exist.
func (d *Disk) isDir(name string) bool { return d.dirs[name] || name == filepath.Dir(name) }

// checkDir returns the error of a system call that needs name to be a directory.
func (d *Disk) checkDir(name string) error {
	switch {
	case d.isDir(name):
		return nil
	case d.nodes[name] != nil:
		return syscall.ENOTDIR
	}
	if err := d.checkDir(filepath.Dir(name)); err != nil {
		return err
	}
	return syscall.ENOENT
}

// children returns the sorted names of the files and directories in dir.
func (d *Disk) children(dir string) (names []string) {
	for path := range d.nodes {
		if filepath.Dir(path) == dir {
			names = append(names, filepath.Base(path))
		}
	}
	for path := range d.dirs {
		if filepath.Dir(path) == dir {
			names = append(names, filepath.Base(path))
		}
	}
	slices.Sort(names)
	return names
}

// subtree returns dir and the directories below it.
func (d *Disk) subtree(dir string) (dirs []string) {
	for path := range d.dirs {
		if path == dir || inside(path, dir) {
			dirs = append(dirs, path)
		}
	}
	return dirs
}

func inside(path, dir string) bool { return strings.HasPrefix(path, dir+string(filepath.Separator)) }

func pathError(op, path string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: path, Err: err}
}

// Open follows os.OpenFile for the access mode and the flags O_CREATE, O_EXCL and O_TRUNC. It opens no directories.
func (d *Disk) Open(name string, flag int, _ os.FileMode) (wal.File, error) {
	name = filepath.Clean(name)
	if err := d.ask(Op{Kind: Open, Path: name}); err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.nodes[name]
	switch err := d.checkDir(filepath.Dir(name)); {
	case err != nil:
		return nil, pathError("open", name, err)
	case (n != nil || d.isDir(name)) && flag&os.O_CREATE != 0 && flag&os.O_EXCL != 0:
		return nil, pathError("open", name, syscall.EEXIST)
	case d.isDir(name):
		return nil, pathError("open", name, syscall.EISDIR)
	case n == nil && flag&os.O_CREATE == 0:
		return nil, pathError("open", name, syscall.ENOENT)
	case n == nil:
		n = &node{}
		d.nodes[name] = n
		d.pending = append(d.pending, nameOp{to: name, n: n})
	case flag&os.O_TRUNC != 0:
		n.resize(0)
	}
	return &handle{disk: d, node: n, path: name, access: flag & syscall.O_ACCMODE}, nil
}

// Rename moves a file or a directory. Like os.Rename, it replaces a file but never a directory.
func (d *Disk) Rename(from, to string) error {
	from, to = filepath.Clean(from), filepath.Clean(to)
	if err := d.ask(Op{Kind: Rename, Path: from}); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkRename(from, to); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	n := d.nodes[from]
	op := nameOp{from: from, to: to, n: n}
	op.apply(d.nodes)
	d.pending = append(d.pending, op)
	for _, dir := range d.subtree(from) {
		delete(d.dirs, dir)
		d.dirs[to+strings.TrimPrefix(dir, from)] = true
	}
	return nil
}

// checkRename makes its checks in the order of os.Rename and the kernel.
func (d *Disk) checkRename(from, to string) error {
	file := d.nodes[from] != nil
	var missing error
	if !file {
		missing = d.checkDir(from)
	}
	if d.isDir(to) {
		return cmp.Or(missing, error(syscall.EEXIST))
	}
	if err := cmp.Or(d.checkDir(filepath.Dir(from)), d.checkDir(filepath.Dir(to)), missing); err != nil || file {
		return err
	}
	switch {
	case inside(to, from):
		return syscall.EINVAL
	case d.nodes[to] != nil:
		return syscall.ENOTDIR
	}
	return nil
}

// Remove removes a file, or a directory that is empty.
func (d *Disk) Remove(name string) error {
	name = filepath.Clean(name)
	if err := d.ask(Op{Kind: Remove, Path: name}); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.nodes[name] != nil {
		d.unlink(name)
		return nil
	}
	if err := d.checkDir(name); err != nil {
		return pathError("remove", name, err)
	}
	if len(d.children(name)) > 0 {
		return pathError("remove", name, syscall.ENOTEMPTY)
	}
	delete(d.dirs, name)
	return nil
}

func (d *Disk) unlink(path string) {
	delete(d.nodes, path)
	d.pending = append(d.pending, nameOp{from: path})
}

// RemoveAll removes everything at and below name.
func (d *Disk) RemoveAll(name string) error {
	name = filepath.Clean(name)
	if err := d.ask(Op{Kind: Remove, Path: name}); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkDir(filepath.Dir(name)); err == syscall.ENOTDIR {
		return pathError("remove", name, err)
	}
	for _, path := range below(d.nodes, name) {
		d.unlink(path)
	}
	if d.nodes[name] != nil {
		d.unlink(name)
	}
	for _, dir := range d.subtree(name) {
		delete(d.dirs, dir)
	}
	return nil
}

// MkdirAll makes a directory and its parents. They are durable at once.
func (d *Disk) MkdirAll(name string, _ os.FileMode) error {
	name = filepath.Clean(name)
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkDir(name); err != syscall.ENOENT {
		return pathError("mkdir", name, err)
	}
	d.makeDirs(name)
	return nil
}

func (d *Disk) makeDirs(name string) {
	for ; !d.isDir(name); name = filepath.Dir(name) {
		d.dirs[name] = true
	}
}

// List returns the sorted names of the files and directories in dir.
func (d *Disk) List(dir string) ([]string, error) {
	dir = filepath.Clean(dir)
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkDir(dir); err != nil {
		return nil, pathError("open", dir, err)
	}
	return d.children(dir), nil
}
