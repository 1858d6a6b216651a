package clientapi

// UnlockAsOfKey is the gRPC metadata key with which Sluice's proxy gives an Unlock call a revision at which its client
// was still waiting. The member does not delete a key that was created later. etcd and older releases ignore it.
const UnlockAsOfKey = "sluice-unlock-as-of"
