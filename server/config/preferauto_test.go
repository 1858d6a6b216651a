package config

import "testing"

func TestTheChartsVariableTurnsOnlyExistingIntoAuto(t *testing.T) {
	for _, c := range []struct{ state, prefer, want string }{
		{"existing", "true", "auto"}, {"existing", "false", "existing"}, {"new", "true", "new"},
	} {
		out := Parse(Input{
			Args:    []string{"sluice"},
			Environ: []string{"ETCD_INITIAL_CLUSTER_STATE=" + c.state, "SLUICE_PREFER_AUTO=" + c.prefer},
		})
		if out.Config == nil || out.Config.InitialClusterState != c.want {
			t.Errorf("%+v: got %+v", c, out)
		}
	}
}

func TestSpacesAfterAutoAreAccepted(t *testing.T) {
	out := Parse(Input{Args: []string{"sluice"}, Environ: []string{"ETCD_INITIAL_CLUSTER_STATE=auto \t"}})
	if out.Config == nil || out.Config.InitialClusterState != "auto" {
		t.Errorf("got %+v", out)
	}
}
