package adminclient

import (
	"io/fs"
	"strings"
	"testing"
)

// A member's socket is not visible outside its container.
func TestMissingSocketSuggestsAContainer(t *testing.T) {
	r := Route{dataDir: new("/var/lib/etcd")}
	if err := r.unreachable(t.Context(), fs.ErrNotExist); !strings.Contains(err.Error(), "container") {
		t.Error(err)
	}
}
