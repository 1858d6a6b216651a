package web

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	goruntime "runtime"
	"syscall"

	"sluice/internal/httpmethod"
	"sluice/server/access/privilege/hide"
	"sluice/server/access/redact"
)

// version serves /version on the peer URLs.
func (w *Web) version(rw http.ResponseWriter, r *http.Request) { w.writeVersion(rw, r, http.StatusOK) }

// clientVersion serves /version on the client URLs. Load balancers use it as a health check, because etcd responds only
// once it has joined.
func (w *Web) clientVersion(rw http.ResponseWriter, r *http.Request) {
	status := http.StatusOK
	if w.leavesCallsToOthers() {
		status = http.StatusServiceUnavailable
	}
	w.writeVersion(rw, r, status)
}

func (w *Web) writeVersion(rw http.ResponseWriter, r *http.Request, status int) {
	if !httpmethod.Only(http.MethodGet, rw, r) {
		return
	}
	v := struct {
		Server  string `json:"etcdserver"`
		Cluster string `json:"etcdcluster"`
		Storage string `json:"storage"`
	}{
		w.cfg.Version,
		cmp.Or(w.cfg.Member.ClusterVersion(), "not_decided"), cmp.Or(w.cfg.Member.StorageVersion(), "unknown"),
	}
	text, err := json.Marshal(v)
	if err != nil {
		panic(err) // three strings always encode
	}
	rw.Header().Set("Content-Type", "application/json")
	rw.WriteHeader(status)
	_, _ = rw.Write(text)
}

// vars serves /debug/vars in the form of package expvar, without its registry, which is the process's.
func (w *Web) vars(rw http.ResponseWriter, r *http.Request) {
	if !httpmethod.Only(http.MethodGet, rw, r) {
		return
	}
	var memory goruntime.MemStats
	goruntime.ReadMemStats(&memory)
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		limit.Cur = 0
	}
	rw.Header().Set("Content-Type", "application/json; charset=utf-8")
	separator := "{\n"
	for _, v := range []struct {
		name  string
		value any
	}{
		{"cmdline", hide.Args(redact.Args(os.Args))},
		{"file_descriptor_limit", limit.Cur}, {"memstats", memory},
		{"raft.status", w.cfg.Member.RaftStatus()},
	} {
		text, err := json.Marshal(v.value)
		if err != nil {
			panic(err) // plain values always encode
		}
		fmt.Fprintf(rw, "%s%q: %s", separator, v.name, text)
		separator = ",\n"
	}
	fmt.Fprint(rw, "\n}\n")
}
