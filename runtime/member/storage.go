package member

import (
	"context"

	"sluice/runtime/start/bootstrap"
	"sluice/runtime/start/join"
	"sluice/runtime/workers/space"
	"sluice/stages/apply/backend"
	"sluice/stages/persist/wal"
)

func (c *Config) newVolumes() *space.Volumes {
	return space.New(space.Config{
		DatabaseDir: c.snapDir(), LogDir: c.walDir(), SegmentBytes: c.segmentBytes(),
		ReserveBytes: c.VolumeReserveBytes, NoReserve: !c.GuardVolumes, Log: c.Logger, Disk: c.Disk,
	})
}

// storageConfig describes the data directory and the cluster to create or join.
func (c *Config) storageConfig(volumes *space.Volumes) bootstrap.Config {
	return bootstrap.Config{
		Name: c.Name, AdvertisePeerURLs: c.AdvertisePeerURLs, Version: c.Version, Logger: c.Logger,
		InitialCluster: c.InitialCluster, InitialClusterToken: c.InitialClusterToken, NewCluster: c.NewCluster,
		Peers: c.Neighbours, RequestTimeout: c.requestTimeout(), Resolver: c.Resolver,
		LookUp: c.LookUp, Founders: c.Founders, Forced: c.ForceNewCluster, LearnersMax: c.LearnersMax,
		DataDir: c.DataDir, MemberDir: c.memberDir(), SnapDir: c.snapDir(), CheckNothingSaved: c.savedStateCheck(),
		Backend: backend.Config{
			Path: c.dbPath(), QuotaBytes: c.QuotaBytes, MappingBytes: c.MappingBytes, BufferBytesMax: c.BufferBytes,
			FreelistType: c.FreelistType, UnsafeNoFsync: c.UnsafeNoFsync, Mlock: c.Mlock,
			BatchInterval: c.BatchInterval, DeferFew: c.BatchDeferFew, BatchLimit: c.BatchLimit, DefragBytes: c.DefragBytes,
			Capacity: c.Mailboxes.Backend, Logger: c.Logger.Named("backend"), Metrics: backendMetrics(c.Metrics),
		},
		WAL: wal.Config{
			Disk: c.Disk, Dir: c.walDir(), Log: c.Logger.Named("wal"),
			UnsafeNoFsync: c.UnsafeNoFsync, SegmentBytes: c.SegmentBytes, Zeroed: c.Metrics.Own.WALZeroed,
			TrackSyncs: true, Room: volumes.LogRoom,
		},
	}
}

// savedStateCheck returns bootstrap's CheckNothingSaved, or nil if the member need not look.
func (c *Config) savedStateCheck() func(context.Context) error {
	if !c.NewCluster || !c.places().Any() {
		return nil
	}
	if c.StartEmpty {
		return func(ctx context.Context) error { return join.CheckNotForgotten(ctx, c.places(), c.Pin) }
	}
	return func(ctx context.Context) error { return join.CheckNothingSaved(ctx, c.Name, c.places()) }
}
