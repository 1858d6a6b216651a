package admin

import (
	"encoding/json"
	"errors"
	"net/http"

	"go.uber.org/zap"
)

// ArchiveBasePath is where a PUT requests a base snapshot for the archive, under the same rules as a change at Path.
const ArchiveBasePath = "/admin/archive/base"

// ArchiveBase is the body of a response at ArchiveBasePath.
type ArchiveBase struct {
	// Index is a log entry. The base is complete once the base_index of a member at ClusterPath has reached it.
	Index uint64 `json:"index"`
}

var errBaseSocketOnly = errors.New("authentication is disabled, so a base snapshot can only be requested over the " +
	"socket, or with a client certificate that the member verifies: run the command on a member's machine, with --data-dir")

func (cfg Config) serveArchiveBase(w http.ResponseWriter, r *http.Request, by string) {
	if r.Method != http.MethodPut {
		w.Header().Set("Allow", http.MethodPut)
		refuse(w, http.StatusMethodNotAllowed, errors.New("use PUT to request a base snapshot"))
		return
	}
	index, err := cfg.ArchiveBase(r.Context())
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	cfg.Logger.Info("a base snapshot of the archive was requested", zap.String("by", by))
	setHeaders(w)
	_ = json.NewEncoder(w).Encode(ArchiveBase{index}) // fails only if the caller has left
}
