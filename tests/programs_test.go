package tests

import (
	"os/exec"
	"testing"

	"sluice/bench/process"
	"sluice/internal/testkit"
	"sluice/runtime/longtest"
)

// .ci/run runs this test first, so that no suite has to build a program while its members run.
func TestProgramsOfTheLongFormBuild(t *testing.T) {
	longtest.Only(t)
	etcd := process.NeedOracle(t)
	kubeadm, apiServer := process.NeedKubeadm(t)
	jaeger, err := process.JaegerProgram()
	testkit.Check(t, err)
	for _, path := range append(process.NeedReleases(t), etcd.Etcd, etcd.Etcdctl, etcd.Etcdutl, kubeadm, apiServer, jaeger,
		process.NeedOlder(t, "3.5").Etcd, process.NeedOlder(t, "3.6").Etcd, process.NeedConfigParser(t), process.NeedH2spec(t),
	) {
		if _, err := exec.LookPath(path); err != nil {
			t.Error(err)
		}
	}
}
