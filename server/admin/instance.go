package admin

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"sluice/internal/datadir"
	"sluice/server/diagnosis/statuspage"
	"sluice/server/internal/adminsocket"
)

// processID is random, and constant for the life of the process.
var processID = sync.OnceValue(rand.Text)

// Instance returns the identifier of a running member, given the path of its socket or "". Member IDs cannot serve for
// this, because they are equal in clusters that were started with equal flags.
//
// The identifier starts with a hash of the path, by which FindSocket recognizes the socket without connecting to any.
func Instance(socket string) string { return pathHash(socket) + "-" + processID() }

func pathHash(path string) string {
	sum := sha256.Sum256([]byte(path))
	return hex.EncodeToString(sum[:8])
}

// FindSocket looks for the socket of an instance in the private runtime directories of this user. For root it looks in
// those of all users. A socket set by --admin-socket is not found. Send InstanceHeader with requests to the result.
func FindSocket(instance string) (path string, found bool) {
	hash, _, _ := strings.Cut(instance, "-")
	for _, parent := range adminsocket.RuntimeParents() {
		entries, _ := os.ReadDir(parent) // an unreadable directory has no usable socket
		for _, e := range entries {
			path := filepath.Join(parent, e.Name(), datadir.AdminLink)
			if pathHash(path) == hash && adminsocket.IsOwn(path) {
				return path, true
			}
		}
	}
	return "", false
}

// LocalSocket returns the socket of a member if it is on this machine and this user may use it. Unlike FindSocket, it
// also finds one in a runtime directory that only the member knows, such as that of its systemd unit.
func LocalSocket(member *statuspage.Tuning) (path string, found bool) {
	if adminsocket.IsOwn(member.Socket) {
		return member.Socket, true
	}
	return FindSocket(member.Instance) // an older member does not report the path
}
