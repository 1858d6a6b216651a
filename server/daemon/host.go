package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"go.uber.org/zap"

	"sluice/internal/datadir"
	"sluice/server/config"
	"sluice/server/daemon/savedsettings"
	"sluice/stages/persist/wal"
	"sluice/tracing/metrics"
)

// descriptorInterval is how often the open file descriptors are counted.
const descriptorInterval = 10 * time.Minute

// inspectDataDir reports whether the data directory already has a WAL. It logs unexpected files and changes nothing.
func inspectDataDir(c *config.Config, log *zap.Logger) (initialized bool, err error) {
	kind := "empty"
	entries, err := os.ReadDir(c.DataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("read data directory: %w", err)
	}
	for _, e := range entries {
		switch e.Name() {
		case "member":
			kind = "member"
		case datadir.AdminLink: // left by a crash
		case savedsettings.Name, savedsettings.TempName:
		case "lost+found": // the directory is the root of a volume
		case "proxy":
			return false, fmt.Errorf("data directory %s belongs to an etcd v2 proxy, which is not supported", c.DataDir)
		default:
			log.Warn("found invalid file under data directory",
				zap.String("filename", e.Name()), zap.String("data-dir", c.DataDir))
		}
	}
	if kind == "empty" {
		log.Info("Initialize and start etcd server", zap.String("data-dir", c.DataDir), zap.String("dir-type", kind))
	} else {
		log.Info("server has already been initialized", zap.String("data-dir", c.DataDir), zap.String("dir-type", kind))
	}
	walDir := cmp.Or(c.WALDir, filepath.Join(c.DataDir, "member", "wal"))
	return wal.Exists(wal.Disk{}, walDir), nil
}

// watchDescriptors counts the open file descriptors now and every ten minutes.
func watchDescriptors(ctx context.Context, metrics *metrics.Metrics, log *zap.Logger) {
	ticker := time.NewTicker(descriptorInterval)
	defer ticker.Stop()
	for {
		used, limit, err := descriptors()
		if err != nil {
			log.Warn("counting file descriptors failed", zap.Error(err))
			return
		}
		metrics.FDUsed.Set(float64(used))
		metrics.FDLimit.Set(float64(limit))
		if used >= limit/5*4 {
			log.Warn("80% of file descriptors are used", zap.Uint64("used", used), zap.Uint64("limit", limit))
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

func descriptors() (used, limit uint64, err error) {
	var r syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &r); err != nil {
		return 0, 0, fmt.Errorf("read the file descriptor limit: %w", err)
	}
	entries, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return 0, 0, fmt.Errorf("list /proc/self/fd: %w", err)
	}
	return uint64(len(entries)), r.Cur, nil
}
