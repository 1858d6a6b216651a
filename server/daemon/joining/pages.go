package joining

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"sluice/internal/condition"
	"sluice/server/admin/adminclient"
)

// Pages responds to probes and commands for a member that is not ready, for as long as conditions says why. It passes
// all other requests to next, which is nil until the member has started.
func Pages(name string, conditions *condition.Set, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := r.URL.Path
		list := condition.About("", name, conditions.From(string(condition.Joining))...)
		command := strings.HasPrefix(path, "/admin/")
		// Liveness probes use the serializable form of /health.
		readiness := path == "/readyz" || path == "/health" && r.URL.Query().Get("serializable") != "true"
		if next != nil && (len(list) == 0 || !command && !readiness) {
			next.ServeHTTP(w, r)
			return
		}
		c := append(list, condition.Joining.Warn("%s is starting.", name))[0]
		why := strings.Join(append([]string{c.Text}, c.Commands...), " Run: ")
		switch {
		case path == "/livez":
			_, _ = io.WriteString(w, "ok\n") // these writes fail only if the client has gone
		case path == "/metrics":
			levels := map[condition.Level]int{condition.Warn: 1, condition.Bad: 2}
			w.Header().Set("Content-Type", "text/plain; version=0.0.4")
			_, _ = fmt.Fprintf(w, "# TYPE sluice_condition gauge\nsluice_condition{kind=%q,runbook=%q} %d\n", c.Kind,
				strings.TrimPrefix(c.Runbook, condition.Runbooks), levels[c.Level])
		case path == "/health":
			unavailable(w, map[string]string{"health": "false", "reason": why})
		case command:
			unavailable(w, adminclient.JoiningError{Text: why, Condition: &c})
		default:
			http.Error(w, "[-]joined failed: "+why, http.StatusServiceUnavailable)
		}
	})
}

func unavailable[T any](w http.ResponseWriter, body T) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusServiceUnavailable)
	_ = json.NewEncoder(w).Encode(body)
}
