package settings

var clusterSpecs = []Spec{
	{
		Name: "initial-advertise-peer-urls", Type: URLList, Default: "http://localhost:2380",
		Field: "AdvertisePeerURLs",
		Help:  "URLs at which peers reach this member.",
	},
	{
		Name: "advertise-client-urls", Type: URLList, Default: "http://localhost:2379", Field: "AdvertiseClientURLs",
		Help: "URLs at which clients reach this member.",
	},
	{
		Name: "initial-cluster", Type: Text, Default: "default=http://localhost:2380", Field: "InitialCluster",
		Help: "Members of the cluster at the first start: name=url,name=url. With --name, the default is that " +
			"name with the advertised peer URLs.",
	},
	{
		Name: "initial-cluster-state", Type: Enum, Default: "new", Field: "InitialClusterState",
		Choices: []string{"new", "existing", "auto"},
		Help: "Whether a member without data creates a cluster or joins one. With auto, which etcd lacks, it asks the " +
			"other members, and replaces itself after the loss of its disk.",
	},
	{
		Name: "initial-cluster-token", Type: Text, Default: "etcd-cluster", Field: "InitialClusterToken",
		Help: "Token that gives clusters with the same initial members different IDs.",
	},
	{
		Name: "heartbeat-interval", Type: Milliseconds, Default: "100", Field: "Heartbeat", Min: "1", Shared: true,
		Help: "Interval between the leader's heartbeats.",
	},
	{
		Name: "election-timeout", Type: Milliseconds, Default: "1000", Field: "Election", Shared: true,
		Help: "Time without a heartbeat before a follower starts an election. At least 5 heartbeat intervals and " +
			"at most 50s.",
	},
	{
		Name: "initial-election-tick-advance", Type: Bool, Default: "true", Field: "ElectionTickAdvance",
		Help: "Shorten the first election timeout after start-up.",
	},
	{
		Name: "pre-vote", Type: Bool, Default: "true", Field: "PreVote",
		Help: "Check that an election can be won before starting it.",
	},
	{
		Name: "raft-read-timeout", Type: Duration, Default: "5s", Field: "RaftReadTimeout", NotInFile: true,
		Help: "Timeout of each read on a peer connection. Values below 5s are raised to 5s.",
	},
	{
		Name: "raft-write-timeout", Type: Duration, Default: "5s", Field: "RaftWriteTimeout", NotInFile: true,
		Help: "Timeout of each write on a peer connection. Values below 5s are raised to 5s.",
	},
	{
		Name: "strict-reconfig-check", Type: Bool, Default: "true", Field: "StrictReconfigCheck", Shared: true,
		Help: "Reject membership changes that would lose quorum.",
	},
	{
		Name: "max-learners", Type: Count, Default: "1", Field: "LearnersMax", Shared: true,
		Help: "Maximum number of learners in the cluster.",
	},
	{
		Name: "downgrade-check-time", Type: Duration, Default: "5s", Field: "DowngradeCheckTime",
		Help: "Interval at which the leader checks whether a downgrade has finished. 0 disables the check.",
	},
}

var discoverySpecs = []Spec{
	{
		Name: "discovery-token", Type: Text, Field: "Discovery.Token", FileKeys: []string{"discovery-config.token"},
		Secret: true,
		Help:   "Create the cluster from the members that register under this token.",
	},
	{
		Name: "discovery-endpoints", Type: TextSet, Field: "Discovery.Endpoints",
		FileKeys: []string{"discovery-config.client.endpoints"},
		Help:     "Endpoints of the discovery service.",
	},
	{
		Name: "discovery-dial-timeout", Type: Duration, Default: "2s", Field: "Discovery.DialTimeout",
		Requires: "discovery-token",
		FileKeys: []string{"discovery-config.client.dial-timeout"},
		Help:     "Timeout for connecting to the discovery service.",
	},
	{
		Name: "discovery-request-timeout", Type: Duration, Default: "5s", Field: "Discovery.RequestTimeout",
		Requires: "discovery-token",
		FileKeys: []string{"discovery-config.client.request-timeout"},
		Help:     "Timeout of a discovery request.",
	},
	{
		Name: "discovery-keepalive-time", Type: Duration, Default: "2s", Field: "Discovery.KeepAliveTime",
		Requires: "discovery-token",
		FileKeys: []string{"discovery-config.client.keepalive-time"},
		Help:     "Interval between pings to the discovery service.",
	},
	{
		Name: "discovery-keepalive-timeout", Type: Duration, Default: "6s", Field: "Discovery.KeepAliveTimeout",
		Requires: "discovery-token",
		FileKeys: []string{"discovery-config.client.keepalive-timeout"},
		Help:     "Timeout of a ping to the discovery service.",
	},
	{
		Name: "discovery-insecure-transport", Type: Bool, Default: "true", Field: "Discovery.InsecureTransport",
		Requires: "discovery-token",
		FileKeys: []string{"discovery-config.client.secure.insecure-transport"},
		Help:     "Allow connecting to the discovery service without TLS.",
	},
	{
		Name: "discovery-insecure-skip-tls-verify", Type: Bool, Field: "Discovery.InsecureSkipTLSVerify",
		Requires: "discovery-token",
		FileKeys: []string{"discovery-config.client.secure.insecure-skip-tls-verify"},
		Help:     "Do not verify the discovery service's certificate.",
	},
	{
		Name: "discovery-cert", Type: Text, Field: "Discovery.CertFile",
		Requires: "discovery-token",
		FileKeys: []string{"discovery-config.client.secure.cert"},
		Help:     "Client certificate file for the discovery service.",
	},
	{
		Name: "discovery-key", Type: Text, Field: "Discovery.KeyFile",
		Requires: "discovery-token",
		FileKeys: []string{"discovery-config.client.secure.key"},
		Help:     "Private key file for --discovery-cert.",
	},
	{
		Name: "discovery-cacert", Type: Text, Field: "Discovery.CAFile",
		Requires: "discovery-token",
		FileKeys: []string{"discovery-config.client.secure.cacert"},
		Help:     "CA file for verifying the discovery service.",
	},
	{
		Name: "discovery-server-name", Type: Text, Field: "Discovery.ServerName",
		Requires: "discovery-token",
		FileOnly: true, FileKeys: []string{"discovery-config.client.secure.server-name"},
		Help: "Name expected in the discovery service's certificate. Empty means its host name.",
	},
	{
		Name: "discovery-user", Type: Text, Field: "Discovery.User",
		Requires: "discovery-token",
		FileKeys: []string{"discovery-config.client.auth.username"},
		Help:     "User name for the discovery service.",
	},
	{
		Name: "discovery-password", Type: Text, Field: "Discovery.Password",
		Requires: "discovery-token",
		Secret:   true, FileKeys: []string{"discovery-config.client.auth.password"},
		Help: "Password for --discovery-user.",
	},
	{
		Name: "discovery-auth-token", Type: Text, Field: "Discovery.AuthToken",
		Requires: "discovery-token",
		Secret:   true, FileOnly: true, FileKeys: []string{"discovery-config.client.auth.token"},
		Help: "Authentication token for the discovery service.",
	},
	{
		Name: "discovery-max-request-bytes", Type: Bytes, Field: "Discovery.RequestBytesMax",
		Requires: "discovery-token",
		FileOnly: true, FileKeys: []string{"discovery-config.client.max-request-bytes"},
		Help: "Maximum size of a discovery request. 0 uses the etcd client's limit.",
	},
	{
		Name: "discovery-max-recv-bytes", Type: Bytes, Field: "Discovery.RecvBytesMax",
		Requires: "discovery-token",
		FileOnly: true, FileKeys: []string{"discovery-config.client.max-recv-bytes"},
		Help: "Maximum size of a discovery response. 0 uses the etcd client's limit.",
	},
	{
		Name: "discovery-fallback", Type: Enum, Default: "exit", Choices: []string{"exit", "proxy"}, NotInFile: true,
		Help: "Action when discovery fails. The member always exits; proxy is accepted with a warning.",
	},
	{
		Name: "discovery-srv", Type: Text, Field: "DiscoverySRV",
		Help: "DNS domain whose SRV records list the initial members.",
	},
	{
		Name: "discovery-srv-name", Type: Text, Field: "DiscoverySRVName",
		Requires: "discovery-srv",
		Help:     "Suffix of the SRV service name.",
	},
}
