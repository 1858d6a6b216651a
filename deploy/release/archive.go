package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// archive writes a directory to a tar.gz file beside it and returns the file's path.
func archive(dir string) (string, error) {
	path := dir + ".tar.gz"
	file, err := os.Create(path)
	if err != nil {
		return "", err
	}
	compressor := gzip.NewWriter(file)
	w := tar.NewWriter(compressor)
	parent := os.DirFS(filepath.Dir(dir))
	err = fs.WalkDir(parent, filepath.Base(dir), func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return addEntry(w, parent, name, entry)
	})
	if err := errors.Join(err, w.Close(), compressor.Close(), file.Close()); err != nil {
		return "", fmt.Errorf("write %s: %w", path, err)
	}
	return path, nil
}

// addEntry adds a file or directory that is owned by root. tar.Writer.AddFS would record the builder's user.
func addEntry(w *tar.Writer, from fs.FS, name string, entry fs.DirEntry) error {
	info, err := entry.Info()
	if err != nil {
		return err
	}
	header := &tar.Header{
		Name: name, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime(), Uname: "root", Gname: "root",
	}
	if entry.IsDir() {
		header.Typeflag, header.Name = tar.TypeDir, name+"/"
		return w.WriteHeader(header)
	}
	data, err := fs.ReadFile(from, name)
	if err != nil {
		return err
	}
	header.Typeflag, header.Size = tar.TypeReg, int64(len(data))
	if err := w.WriteHeader(header); err != nil {
		return err
	}
	_, err = w.Write(data)
	return err
}
