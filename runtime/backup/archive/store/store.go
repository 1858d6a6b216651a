// Package store keeps named objects in a directory or an S3 bucket.
package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
)

// objectBytesMax bounds the memory that reading a foreign object can take.
const objectBytesMax = 1 << 30

// Store holds objects under slash-separated names. It is safe for concurrent use.
type Store interface {
	// Put stores a whole object durably, or nothing. It does not use data after it has returned.
	Put(ctx context.Context, name string, data []byte) error
	Get(ctx context.Context, name string) ([]byte, error)
	// List returns the sorted names of the objects and directories directly in dir, which need not exist.
	List(ctx context.Context, dir string, within Span) ([]string, error)
	// Delete removes an object, which need not exist.
	Delete(ctx context.Context, name string) error
}

// Span selects the names that sort between After and Before. An empty bound is no limit.
type Span struct{ After, Before string }

func (s Span) contains(name string) bool {
	return name > s.After && (s.Before == "" || name < s.Before)
}

// Location names a store.
type Location struct {
	URL      string // a directory, or s3://bucket/prefix
	Endpoint string // the URL of an S3 server; empty selects AWS's variables and profile, or else AWS
	// Credentials is an AWS credentials file, or MetadataCredentials. Empty selects AWS's variables and files.
	Credentials string
	SSE         string // the server-side encryption of uploads: empty, AES256, aws:kms or aws:kms=KEY
}

// MetadataCredentials requests credentials from the cloud's metadata or token service.
const MetadataCredentials = "metadata"

// IsS3 reports whether l is a bucket.
func (l Location) IsS3() bool { return strings.HasPrefix(l.URL, "s3://") }

// Open validates l. It neither writes nor uses the network.
func Open(l Location) (Store, error) {
	switch {
	case l.IsS3():
		return openS3(l)
	case l.URL == "":
		return nil, errors.New("the archive URL is empty")
	case strings.Contains(l.URL, "://"), strings.HasPrefix(l.URL, "s3:"):
		return nil, errors.New("the archive URL must be a directory or s3://bucket/prefix")
	case l.Endpoint != "" || l.Credentials != "": // the scheme was probably forgotten
		return nil, errors.New("--archive-endpoint and --archive-credentials need an archive URL " +
			"that starts with s3://")
	case l.SSE != "":
		return nil, errors.New("--archive-sse needs an archive URL that starts with s3://")
	}
	return directory(l.URL), nil
}

// readObject reads size bytes, or up to the end if size is negative.
func readObject(r io.Reader, size int64) ([]byte, error) {
	if size < 0 {
		data, err := io.ReadAll(io.LimitReader(r, objectBytesMax+1))
		size = int64(len(data))
		if size <= objectBytesMax {
			return data, err
		}
	}
	if size > objectBytesMax {
		return nil, setupError{fmt.Errorf("implausible object size of %d bytes", size)}
	}
	data := make([]byte, size)
	_, err := io.ReadFull(r, data)
	return data, err
}
