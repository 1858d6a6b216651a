package members

import (
	"crypto/fips140"
	"crypto/sha1"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
)

// MemberID is the id of a member of a statically bootstrapped cluster: the first eight bytes of the SHA-1 of
// its sorted peer URLs and the cluster token. URLs are taken as configured.
//
// Rule: contract/disk-and-peer.md section 7.1.
func MemberID(peerURLs []string, token string) uint64 {
	return digest([]byte(strings.Join(slices.Sorted(slices.Values(peerURLs)), "") + token))
}

// digest returns the first eight bytes of a SHA-1. That names something and protects nothing, so FIPS mode allows it.
func digest(data []byte) uint64 {
	var sum [sha1.Size]byte
	fips140.WithoutEnforcement(func() { sum = sha1.Sum(data) })
	return binary.BigEndian.Uint64(sum[:])
}

// AddedID is the id of a member that the API adds at the given Unix time: the same members added twice get
// different ids, so that a removed id never returns.
func AddedID(peerURLs []string, unixSeconds int64) uint64 {
	return MemberID(peerURLs, strconv.FormatInt(unixSeconds, 10))
}

// ClusterID is the id of the cluster that the members with these ids bootstrap: the first eight bytes of the
// SHA-1 of the ids in ascending order.
func ClusterID(ids []uint64) uint64 {
	var data []byte
	for _, id := range slices.Sorted(slices.Values(ids)) {
		data = binary.BigEndian.AppendUint64(data, id)
	}
	return digest(data)
}

// Hex is an id as file names, URLs and bucket keys spell it: hexadecimal without leading zeros.
func Hex(id uint64) string { return strconv.FormatUint(id, 16) }
