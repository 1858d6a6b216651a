package settings

var recoverySpecs = []Spec{
	{
		Name: "initial-restore", Type: Text,
		Help: "Backup, etcd snapshot or archive from which --initial-cluster-state=auto founds a cluster. Only the " +
			"first voter by name reads it. latest selects the cluster's own newest state, if there is one. " +
			"none founds an empty cluster. If it is not set, empty members that see a saved state wait under " +
			"auto, and refuse to start under new.",
	},
	{
		Name: "initial-restore-flags", Type: Text,
		Help: "Space-separated flags of sluice restore for --initial-restore, such as --to-time or --identity. " +
			"It also takes --reset-root-password.",
	},
	{
		Name: "initial-root-password-file", Type: Text,
		Help: "File with root's password. A cluster that --initial-cluster-state=auto founds then starts with " +
			"authentication. A restored root keeps its password.",
	},
	{
		Name: "learner-first", Type: Bool, Shared: true,
		Help: "Add every new member as a learner, and promote it once it is stable if its role is voter.",
	},
	{
		Name: "learner-role", Type: Enum, Default: "voter", Choices: []string{"voter", "standby", "replica"},
		Help: "This member's role while it is a learner. A standby is promoted to replace a dead voter, a replica " +
			"only by hand.",
	},
	{
		Name: "replace-dead-after", Type: Duration, Min: "0", Shared: true,
		Help: "Remove a voter that has been silent for this long, and promote a standby. Removal is permanent, so " +
			"this must exceed the slowest restart. The minimum is 10 election timeouts and 1s. 0 disables it.",
	},
	{
		Name: "backup-dir", Type: Text,
		Help: "Directory for periodic backups of this member. Empty disables them.",
	},
	{
		Name: "backup-interval", Type: Duration, Default: "1h", Min: "100ms", Requires: "backup-dir",
		Help: "Time between backups.",
	},
	{
		Name: "backup-keep", Type: Count, Default: "24", Requires: "backup-dir",
		Min: "0", Max: countMax, Startup: AnyNonNegative, Tunable: true, Guarded: true, Routine: true,
		Help: "Number of this member's backups to keep. 0 keeps all.",
	},
	{
		Name: "archive-url", Type: Text, Shared: true,
		Help: "Directory or s3://bucket/prefix for a continuous archive of the cluster. Empty disables it.",
	},
	{
		Name: "archive-endpoint", Type: Text, Requires: "archive-url",
		Help: "URL of the S3 server. Empty uses AWS_ENDPOINT_URL or the AWS profile, or else AWS.",
	},
	{
		Name: "archive-credentials", Type: Text, Requires: "archive-url",
		Help: "AWS credentials file, or 'metadata' to ask the cloud's metadata service. Empty uses " +
			"AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or else the AWS profile.",
	},
	{
		Name: "archive-sse", Type: Text, Requires: "archive-url", Shared: true,
		Help: "Server-side encryption to request for each upload to S3: AES256, aws:kms or aws:kms=KEY. " +
			"Empty leaves it to the bucket.",
	},
	{
		Name: "archive-recipient", Type: Text, Requires: "archive-url", Secret: true, // in case it is the private key
		Help: "Comma-separated age public keys to encrypt the archive for. Empty leaves it unencrypted, " +
			"unless it was encrypted before; then only 'none' does.",
	},
	{
		Name: "archive-interval", Type: Duration, Default: "1s", Min: "1s", Max: "30s", Requires: "archive-url",
		Help: "Time between uploads of the log. A longer one costs fewer requests, and a restore loses more.",
	},
	{
		Name: "archive-keep", Type: Duration, Default: "168h", Requires: "archive-url", Shared: true,
		Min: "0", Max: "87600h", Startup: AnyNonNegative, Tunable: true, Guarded: true, Routine: true,
		Help: "How far back the archive can be restored. 0 keeps everything.",
	},
	{
		Name: "scrub-interval", Type: Duration, Default: "10m", Min: "0", Shared: true,
		Help: "Pause between scrub passes, which compare the members' data and fence a member that differs from " +
			"the majority. 0 disables scrubbing.",
	},
	{
		Name: "auto-repair", Type: Bool, Shared: true,
		Help: "Replace this member's database with a peer's if it is damaged or outvoted, and serve this member's " +
			"database to peers under repair.",
	},
	{
		Name: "auto-defrag", Type: Bool, Shared: true,
		Help: "Defragment when half of the database file is free, and clear NOSPACE once the file fits the quota.",
	},
}
