package adminclient

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"sluice/internal/connflags"
	"sluice/internal/text"
	"sluice/server/admin"
	"sluice/server/cli/cmdline"
)

// checkUnambiguous returns an error if a data directory that the command line does not name has won over etcdctl's
// variables, unless those are known to lead to the same cluster.
func (f *Flags) checkUnambiguous(t Target) error {
	if len(t.Endpoints) > 0 || f.conn.Given("data-dir") {
		return nil
	}
	rival, exported := endpointsVariable, f.getenv(endpointsVariable)
	switch {
	case f.getenv(discoveryVariable) != "":
		rival = discoveryVariable
	case exported == "":
		return nil
	default:
		if same, err := f.sameCluster(t, strings.Split(exported, ",")); same || err != nil {
			return err
		}
	}
	return cmdline.UsageError{Err: fmt.Errorf("nothing was changed, because %s may name another cluster than the "+
		"member in %s: choose one with --endpoints or --data-dir %s", rival, t.DataDir, text.Quote(t.DataDir))}
}

// sameCluster reports whether one of endpoints belongs to the cluster of the data directory in t. It compares processes
// and not cluster IDs, which are equal in all clusters with default settings.
func (f *Flags) sameCluster(t Target, endpoints []string) (bool, error) {
	c, err := New(t)
	if err != nil {
		return false, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), f.Timeout)
	defer cancel()
	own, err := c.Cluster(ctx)
	if errors.Is(err, ErrUnsupported) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	var aliases []*Route
	for _, endpoint := range endpoints {
		u, err := connflags.ParseEndpoint(endpoint, t.TLS != nil)
		if err != nil {
			continue
		}
		if advertises(own, u.Host) {
			return true, nil
		}
		if r, err := c.URLRoute(u.String()); err == nil {
			aliases = append(aliases, r)
		}
	}
	for _, r := range aliases {
		other, err := Send[admin.Cluster](ctx, r, http.MethodGet, admin.ClusterPath, nil)
		if err != nil {
			continue
		}
		for id, member := range own.Tuning {
			if twin := other.Tuning[id]; member != nil && twin != nil && twin.Instance == member.Instance {
				return true, nil
			}
		}
	}
	return false, nil
}

func advertises(cluster *admin.Cluster, host string) bool {
	for _, urls := range cluster.ClientURLs {
		for _, advertised := range urls {
			if u, err := connflags.ParseEndpoint(advertised, false); err == nil && u.Host == host {
				return true
			}
		}
	}
	return false
}
