package admin

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"go.uber.org/zap"

	"sluice/runtime/settings"
	"sluice/server/access/auditing"
)

// Query parameters of Path. Both may be repeated. A member that reports no settings.Value.Restart supports neither.
const (
	// IfParameter, as name=value, makes a PUT fail unless the setting still has that value.
	IfParameter = "if"
	// NameParameter names a setting whose saved value a DELETE removes.
	NameParameter = "name"
)

// described returns values with what a restart would make of them.
func (cfg Config) described(values []settings.Value) []settings.Value {
	if cfg.Describe != nil {
		cfg.Describe(values)
	}
	return values
}

// expectations returns the values that a PUT requires.
func expectations(r *http.Request) map[string]string {
	expected := map[string]string{}
	for _, pair := range r.URL.Query()[IfParameter] {
		name, value, _ := strings.Cut(pair, "=")
		expected[name] = value
	}
	return expected
}

// forget removes saved values, and responds with all settings. It changes no current value.
func (cfg Config) forget(w http.ResponseWriter, r *http.Request, by string) {
	names := r.URL.Query()[NameParameter]
	if len(names) == 0 {
		refuse(w, http.StatusBadRequest, errors.New("name the saved values to forget with ?name=NAME"))
		return
	}
	cfg.auditSettings(r, names)
	for _, name := range names {
		if _, found := cfg.Registry.Get(name); !found {
			refuse(w, http.StatusBadRequest, settings.Unknown(name, nil))
			return
		}
	}
	if err := cfg.Forget(names); err != nil {
		refuse(w, http.StatusInternalServerError, fmt.Errorf("forget the saved values: %w", err))
		return
	}
	cfg.Logger.Info("saved settings forgotten", zap.Strings("settings", names), zap.String("by", by))
	answer(w, http.StatusOK, Answer{Settings: cfg.described(cfg.Registry.List())})
}

// auditSettings notes in the audit log which settings a request concerns. An unknown name could be any text.
func (cfg Config) auditSettings(r *http.Request, names []string) {
	known := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, found := cfg.Registry.Get(name)
		return !found
	})
	auditing.From(r.Context()).Note("settings", strings.Join(known, ","))
}
