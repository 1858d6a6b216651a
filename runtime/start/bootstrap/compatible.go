package bootstrap

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"sluice/internal/durable/smallfile"
	"sluice/runtime/start/compat"
	"sluice/stages/persist/wal"
)

// CheckCompatible returns an error if an existing directory or one of its peers belongs to an etcd that is too old. It
// writes nothing, and must precede everything that does.
func (c *Config) CheckCompatible(ctx context.Context) error {
	dir, err := c.ReadForeign(ctx)
	if dir == nil {
		return err
	}
	if refusal := dir.Verdict(); refusal != nil {
		return refusal
	}
	return dir.CheckPeers(ctx, c.Peers)
}

// ReadForeign is compat.Read for a directory that another program has used last. For any other it returns nil, so only
// the first start pays for the check.
func (c *Config) ReadForeign(ctx context.Context) (*compat.Directory, error) {
	marker, _ := smallfile.Data.Read(filepath.Join(c.MemberDir, rulesMarker))
	if len(marker) > 0 || c.WAL.Disk != nil || !wal.Exists(c.disk(), c.WAL.Dir) || c.checkLogLocation() != nil {
		return nil, nil
	}
	logger := c.Logger
	if logger == nil {
		logger = zap.NewNop()
	}
	return compat.Read(ctx, compat.Paths{
		DataDir: c.DataDir, MemberDir: c.MemberDir, SnapDir: c.SnapDir, Database: c.Backend.Path, LogDir: c.WAL.Dir,
	}, logger)
}

// discoverEarly contacts the peers before Open writes to an empty directory, and returns an error if one is too old,
// or if there is a saved state, whose restore needs the directory empty. Any other outcome waits for discover, so that
// problems with the directory are reported first. A discovery service would register the member, which must not happen
// before the directory is known to be usable.
func (c *Config) discoverEarly(ctx context.Context) error {
	_, err := os.Lstat(c.Backend.Path)
	if err == nil || c.Founders != nil || c.Seek != nil || wal.Exists(c.disk(), c.WAL.Dir) {
		return nil
	}
	found, err := c.discover(ctx)
	if _, saved := errors.AsType[savedStateError](err); saved || errors.Is(err, compat.ErrOldPeer) {
		return err
	}
	c.discovered = func() (identity, error) { return found, err }
	return nil
}
