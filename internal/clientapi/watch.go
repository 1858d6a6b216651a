package clientapi

// gRPC metadata keys with which Sluice's own intermediaries open a Watch stream. etcd and older releases ignore them.
const (
	// JoinsFragmentsKey says that the receiver joins the fragments of watchers that have not asked for any. The member
	// then sends it small ones.
	JoinsFragmentsKey = "sluice-joins-fragments"
)
