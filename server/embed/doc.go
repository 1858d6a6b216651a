// Package embed runs Sluice members inside a Go program.
//
// [Start] starts one member and [StartCluster] several. By default they listen on free loopback ports. Connect to them
// with any etcd client:
//
//	member, err := embed.Start(ctx, embed.Config{DataDir: dir})
//	if err != nil {
//		return err
//	}
//	defer member.Close()
//	if err := member.WaitReady(ctx); err != nil {
//		return err
//	}
//	client, err := clientv3.New(clientv3.Config{Endpoints: member.ClientURLs()})
//
// Config.Flags takes the flags of sluice --help, and Config.File a configuration file. [Member.NewClient] returns a
// client that needs no socket. A program may also import etcd's package embed.
//
// The package reports failures as errors. It does not exit, handle signals, read ETCD_* variables, or configure the
// garbage collector or any global logger, tracer or metrics registry. OTEL_* variables do not configure a member.
//
// # Stopping and restarting
//
// A member that fails or is removed stops by itself: Done is closed, and Close returns the cause. [ErrRestart] means
// that the next Start repairs the database.
//
// Peer URLs are stored at the first start. Restart a member with its [Member.Config], which has the bound ports, and
// use fixed peer ports for data that outlives the process.
//
// # Porting from etcd's package embed
//
//   - StartEtcd is [Start], and ConfigFromFile is Config.File.
//   - Without a file, Dir, ListenClientUrls and ListenPeerUrls are DataDir, ClientURLs and PeerURLs in [Config]. Name
//     stays, and other settings go into Flags.
//   - ZapLoggerBuilder is Config.Logger.
//   - Server.ReadyNotify is [Member.WaitReady]. Err and Server.StopNotify are [Member.Done].
//   - v3client.New is [Member.NewClient]. Use it for the rest of Etcd.Server too.
//   - UserHandlers and ServiceRegister have no counterpart: serve your handlers on another port.
//
// If a library embeds Sluice, each of its users must repeat its replace directive for the module sluice.
//
// # The host process
//
//   - A member runs under the host's GOGC, and ignores the cgroup's limit and GOMEMLIMIT. Pass --memory-limit to size
//     its caches and queues.
//   - Its /metrics, /debug/vars and profiles describe the whole process, and the last two include the command line.
//   - Config.Logger is called synchronously, so a blocked output blocks the member.
//   - Each member creates its admin socket in a runtime directory outside DataDir, unless --admin-socket names a path.
//   - Each member derives its connection limits from the process's open file limit, as if it ran alone.
//   - OpenTelemetry's client still parses OTEL_* variables, and reports malformed ones to its global logger.
//   - Some dependencies register themselves on import: gRPC's gzip compressor, and /debug/requests, /debug/events and
//     /debug/vars on http.DefaultServeMux.
//   - Close waits for reads that are still scanning the database, even beyond ShutdownGrace. Later garbage collections
//     release the cached values.
//   - Two simultaneous starts on one data directory can both pass the check for ErrDataDirInUse. One then waits for the
//     database lock, whatever its context.
//   - A single member can restart on peer port 0, but the member list keeps its first peer URL. Update that before
//     adding members.
package embed
