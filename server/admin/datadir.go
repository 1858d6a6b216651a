package admin

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"syscall"
)

// dataDirHeader identifies the data directory that a request is meant for. A copy of a data directory contains a link
// to the original's socket, so reaching a socket does not prove that it belongs to the intended member.
const dataDirHeader = "Sluice-Data-Dir"

var errOtherDataDir = errors.New(
	"no member is running on this data directory: it refers to the admin socket of another directory's member")

// SetDataDir marks a request as meant only for the member that runs on dataDir.
func SetDataDir(r *http.Request, dataDir string) error {
	id, err := directoryID(dataDir)
	if err == nil {
		r.Header.Set(dataDirHeader, id)
	}
	return err
}

// CheckDataDir wraps next and refuses requests that SetDataDir has marked for a directory other than dataDir.
func CheckDataDir(dataDir string, next http.Handler) http.Handler {
	own, err := directoryID(dataDir)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch id := r.Header.Get(dataDirHeader); {
		case id == "" || id == own:
			next.ServeHTTP(w, r)
		case err != nil:
			refuse(w, http.StatusInternalServerError, err)
		default:
			refuse(w, http.StatusMisdirectedRequest, errOtherDataDir)
		}
	})
}

// directoryID returns device and inode, which unlike the path are the same through links and bind mounts.
func directoryID(dir string) (string, error) {
	info, err := os.Stat(dir)
	if err != nil {
		return "", err
	}
	stat := info.Sys().(*syscall.Stat_t)
	return fmt.Sprintf("%d:%d", stat.Dev, stat.Ino), nil
}
