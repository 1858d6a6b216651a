// Package snapshotlog logs a client's download of a snapshot, with etcd's messages and fields.
package snapshotlog

import (
	"crypto/sha256"
	"time"

	"github.com/dustin/go-humanize"
	"go.uber.org/zap"
)

// Download is a snapshot on its way to a client.
type Download struct {
	log                  *zap.Logger
	total, size, version zap.Field
	began                time.Time
}

// Begin logs the start of a download.
func Begin(log *zap.Logger, bytes int64, storageVersion string) Download {
	d := Download{
		log: log, total: zap.Int64("total-bytes", bytes), size: zap.String("size", humanize.Bytes(uint64(bytes))),
		version: zap.String("storage-version", storageVersion), began: time.Now(),
	}
	log.Info("sending database snapshot to client", d.total, d.size, d.version)
	return d
}

// Finish logs the last step, which is to send the checksum, and its success.
func (d Download) Finish(sendChecksum func() error) error {
	d.log.Info("sending database sha256 checksum to client", d.total, zap.Int("checksum-size", sha256.Size))
	if err := sendChecksum(); err != nil {
		return err
	}
	d.log.Info("successfully sent database snapshot to client",
		d.total, d.size, zap.Duration("took", time.Since(d.began)), d.version)
	return nil
}
