// Package privilege lets ordinary roles do some of what otherwise needs root.
//
// It relaxes only checks that the receiving member makes before it proposes anything. No member, including etcd, checks
// the user of a compaction or an alarm when it applies the entry, so members with different roles cannot diverge.
package privilege

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"sluice/server/access/caller"
	"sluice/server/access/privilege/hide"
	"sluice/stages/apply/auth"
)

// Check is like table.CheckAdmin, but also admits a user who has role. An empty role admits nobody else.
func Check(table *auth.Table, who auth.Identity, role string) error {
	err := table.CheckAdmin(who)
	if errors.Is(err, auth.ErrPermissionDenied) && holds(table, who.User, role) {
		return nil
	}
	return err
}

func holds(table *auth.Table, user, role string) bool {
	if role == "" {
		return false
	}
	roles, _ := table.UserRoles(user) // a missing user has none
	return slices.Contains(roles, role)
}

// Roles names the roles that may use HTTP routes. Either may be empty.
type Roles struct{ Monitor, Backup string }

// forRoute returns the roles that may make a request. A route that is not listed needs root.
func (r Roles) forRoute(request *http.Request) []string {
	switch request.Method + " " + request.URL.Path {
	case "GET /pipeline.json", "GET /pipeline/top", "GET /pipeline/incidents", "GET /admin/settings",
		"GET /admin/top", "GET /admin/incidents":
		return []string{r.Monitor}
	case "GET /admin/cluster": // sluice archive base follows its progress here
		return []string{r.Monitor, r.Backup}
	case "PUT /admin/archive/base":
		return []string{r.Backup}
	}
	return nil
}

// access is the state of one HTTP request.
type access struct {
	roles     []string
	hidesKeys bool
}

type accessKey struct{}

// HTTP prepares requests for Admit and package hide.
func (r Roles) HTTP(next http.Handler) http.Handler {
	if r == (Roles{}) {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		a := &access{roles: r.forRoute(request)}
		ctx := context.WithValue(hide.With(request.Context(), &a.hidesKeys), accessKey{}, a)
		next.ServeHTTP(w, request.WithContext(ctx))
	})
}

// Admit runs a check for root on an HTTP request. If that denies a user whose role covers the route, Admit returns nil,
// and the response must hide key names.
func Admit(ctx context.Context, table func() *auth.Table, checkRoot func(context.Context) error) error {
	a, ok := ctx.Value(accessKey{}).(*access)
	if !ok {
		return checkRoot(ctx)
	}
	ctx, identified := caller.Track(ctx)
	err := checkRoot(ctx)
	if errors.Is(err, auth.ErrPermissionDenied) &&
		slices.ContainsFunc(a.roles, func(role string) bool { return holds(table(), identified(), role) }) {
		a.hidesKeys = true
		return nil
	}
	return err
}
