package admin

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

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

// Further query parameters of a PUT to Path. A member that refuses a POST there ignores both.
const (
	// ForParameter is a duration, after which the member undoes the changes.
	ForParameter = "for"
	// ConfirmParameter, if it is true, permits changes that raise an alarm, or delete backups or history. It
	// also applies to a DELETE.
	ConfirmParameter = "confirm"
)

// described returns values with what a restart would make of them.
func (cfg Config) described(values []settings.Value) []settings.Value {
	if cfg.Describe != nil {
		cfg.Describe(values)
	}
	return values
}

// conditions returns the request that the query of a PUT describes, without its changes.
func conditions(r *http.Request, save bool) (request settings.Request, err error) {
	query := r.URL.Query()
	request.Expected, request.Confirmed = map[string]string{}, query.Get(ConfirmParameter) == "true"
	for _, pair := range query[IfParameter] {
		name, value, _ := strings.Cut(pair, "=")
		request.Expected[name] = value
	}
	if !query.Has(ForParameter) {
		return request, nil
	}
	if request.For, err = time.ParseDuration(query.Get(ForParameter)); err != nil || request.For <= 0 {
		return request, fmt.Errorf("for=%q is no duration such as 5m: %w", query.Get(ForParameter), settings.ErrInvalid)
	}
	if save {
		return request, fmt.Errorf("a temporary change cannot be saved: %w", settings.ErrInvalid)
	}
	return request, nil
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
	if err := cfg.checkForget(r, names); err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("without the saved value, the next start would use the configured one: %w", err))
		return
	}
	if err := cfg.Forget(names); err != nil {
		refuse(w, http.StatusInternalServerError, fmt.Errorf("forget the saved values: %w", err))
		return
	}
	cfg.Logger.Info("saved settings forgotten", zap.Strings("settings", names), zap.String("by", by))
	answer(w, http.StatusOK, Answer{Settings: cfg.described(cfg.Registry.List())})
}

// checkForget asks for the same confirmation as a change to the configured values would, because a restart makes that
// change.
func (cfg Config) checkForget(r *http.Request, names []string) error {
	if r.URL.Query().Get(ConfirmParameter) == "true" {
		return nil
	}
	var restart settings.Request
	for _, v := range cfg.described(cfg.Registry.List()) {
		spec, _ := settings.Lookup(v.Name)
		if spec.Guarded && slices.Contains(names, v.Name) && v.Restart != nil && v.Restart.Origin == settings.FromSaved {
			restart.Changes = append(restart.Changes, settings.Change{Name: v.Name, Value: v.Restart.Configured})
		}
	}
	return cfg.Registry.Verify(restart)
}

// auditSettings notes in the audit log which settings a request concerns. An unknown name could be any text.
func (cfg Config) auditSettings(r *http.Request, names []string) {
	known := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, found := cfg.Registry.Get(name)
		return !found
	})
	auditing.From(r.Context()).Note("settings", strings.Join(known, ","))
}
