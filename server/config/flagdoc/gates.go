package flagdoc

// Gate declares a feature gate with its default. It has either help or the reason why it has no effect.
type Gate struct {
	Name, Stage    string
	Enabled        bool
	Help, NoEffect string
}

// Gates is sorted by name.
var Gates = []Gate{
	{
		Name: "AllAlpha", Stage: "ALPHA",
		Help: "Sets every ALPHA gate that is not set by name.",
	},
	{
		Name: "AllBeta", Stage: "BETA",
		Help: "Sets every BETA gate that is not set by name.",
	},
	{
		Name: "CompactHashCheck", Stage: "ALPHA",
		Help: "The leader compares the members' hashes of compacted revisions.",
	},
	{
		Name: "FastLeaseKeepAlive", Stage: "BETA", Enabled: true,
		NoEffect: "Sluice always renews leases as if the gate were on",
	},
	{
		Name: "InitialCorruptCheck", Stage: "ALPHA",
		Help: "A restarted member compares its data with its peers' before serving.",
	},
	{
		Name: "LeaseCheckpoint", Stage: "ALPHA",
		Help: "Unless this gate is given, an abandoned lease of 20 s or more ends however often the leader changes. " +
			"With true, leases of over 5 minutes keep their remaining time, as in etcd. " +
			"With false, every election resets all leases.",
	},
	{
		Name: "LeaseCheckpointPersist", Stage: "ALPHA",
		NoEffect: "checkpoints are always persisted in clusters of version 3.6 or later",
	},
	{
		Name: "NonBlockingDefrag", Stage: "BETA", Enabled: true, // from etcd 3.8
		NoEffect: "Sluice always defragments in the background",
	},
	{
		Name: "PriorityRequest", Stage: "ALPHA",
		Help: "Lease revocations are admitted at a larger apply backlog than other requests.",
	},
	{
		Name: "SetMemberLocalAddr", Stage: "ALPHA",
		Help: "Connect to peers from the first non-loopback IP address among the advertised peer URLs.",
	},
	{
		Name: "StopGRPCServiceOnDefrag", Stage: "ALPHA",
		Help: "Report NOT_SERVING to gRPC health checks during defragmentation.",
	},
	{
		Name: "TxnModeWriteWithSharedBuffer", Stage: "BETA", Enabled: true,
		NoEffect: "it selects a read buffer of etcd's that Sluice does not have",
	},
}

// Describe returns the gate's help.
func (g Gate) Describe() string {
	if g.NoEffect != "" {
		return "No effect: " + g.NoEffect + "."
	}
	return g.Help
}
