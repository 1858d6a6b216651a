//go:build integration || long

package tests

import (
	"os/exec"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/jaeger"
	"sluice/tests/testkit/need"
)

// .ci/run runs this test first, so that no suite has to build a program while its members run.
func TestProgramsOfTheLongFormBuild(t *testing.T) {
	etcd := need.Oracle(t)
	kubeadm, apiServer := need.Kubeadm(t)
	jaegerPath, err := jaeger.Program()
	testkit.Check(t, err)
	for _, path := range append(need.Releases(t), etcd.Etcd, etcd.Etcdctl, etcd.Etcdutl, kubeadm, apiServer, jaegerPath,
		need.Older(t, "3.5").Etcd, need.Older(t, "3.6").Etcd, need.ConfigParser(t), need.H2spec(t),
	) {
		if _, err := exec.LookPath(path); err != nil {
			t.Error(err)
		}
	}
}
