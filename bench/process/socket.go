package process

import (
	"os"
	"path/filepath"
	"strings"
)

// RemoveSocket removes the admin socket and its runtime directory, which a killed Sluice member leaves outside its
// data directory. It is best effort: the next member to start also removes them.
func (d *Daemon) RemoveSocket() {
	socket, err := os.Readlink(filepath.Join(d.Dir, "admin.sock"))
	if err != nil || !strings.HasPrefix(filepath.Base(filepath.Dir(socket)), "sluice-admin-") {
		return
	}
	_ = os.Remove(socket)
	_ = os.Remove(filepath.Dir(socket))
}
