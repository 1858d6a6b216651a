package admin

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"sluice/server/features/quotas/usage"
)

// UsagePath is where the usage by prefix is, with the parameters prefix, depth and limit. It is read-only, under the
// same rules as Path. The response contains key names, so it is served on no metrics or peer URL.
const UsagePath = "/admin/usage"

func (cfg Config) serveUsage(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet {
		w.Header().Set("Allow", http.MethodGet)
		refuse(w, http.StatusMethodNotAllowed, errors.New(UsagePath+" is read-only"))
		return
	}
	values := r.URL.Query()
	q := usage.Query{Prefix: values.Get("prefix")}
	for name, field := range map[string]*int{"depth": &q.Depth, "limit": &q.Limit} {
		var err error
		if *field, err = strconv.Atoi(cmp.Or(values.Get(name), "0")); err != nil {
			refuse(w, http.StatusBadRequest, fmt.Errorf("%s must be a whole number", name))
			return
		}
	}
	report, err := cfg.Usage(r.Context(), q)
	if err != nil { // an invalid query, or the caller has left
		refuse(w, http.StatusBadRequest, err)
		return
	}
	setHeaders(w)
	_ = json.NewEncoder(w).Encode(report) // fails only if the caller has left
}
