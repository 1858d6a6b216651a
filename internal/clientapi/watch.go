package clientapi

// gRPC metadata keys with which Sluice's own intermediaries open a Watch stream. etcd and older releases ignore them.
const (
	// JoinsFragmentsKey says that the receiver joins the fragments of watchers that have not asked for any. The member
	// then sends it small ones.
	JoinsFragmentsKey = "sluice-joins-fragments"
	// SharedWatchKey says that the receiver passes each response on to many clients. The member then sends only the
	// progress notifications that etcd would.
	SharedWatchKey = "sluice-shared-watch"
)
