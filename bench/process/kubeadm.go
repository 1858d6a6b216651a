package process

import (
	"sync"
	"testing"

	"sluice/internal/ports"
)

var kubeadm = sync.OnceValues(foreign{
	env: "SLUICE_KUBEADM", name: "kubeadm", folder: "sluice-kube", version: kubeVersion,
	module: "kube", pkg: "k8s.io/kubernetes/cmd/kubeadm", unoptimized: true,
	ldflags: "-s -w -X k8s.io/component-base/version.gitVersion=v" + kubeVersion,
}.build)

// NeedKubeadm returns kubeadm and kube-apiserver to a test. Building them takes minutes, unless the variables
// SLUICE_KUBEADM and SLUICE_KUBE_APISERVER name programs to use instead.
func NeedKubeadm(t testing.TB) (program, apiServer string) {
	t.Helper()
	return need(t, "kubeadm", kubeadm), need(t, "kube-apiserver", KubeAPIServer)
}

// UseKubeadmFlags gives a member the flags of kubeadm's manifest, other than its addresses and certificates.
func (d *Daemon) UseKubeadmFlags() error {
	address, err := ports.Free()
	if err != nil {
		return err
	}
	d.Pages = "http://" + address
	d.Extra = append([]string{
		"--listen-metrics-urls=" + d.Pages, "--feature-gates=InitialCorruptCheck=true", "--snapshot-count=10000",
		"--watch-progress-notify-interval=5s",
	}, d.Extra...)
	return nil
}

// Command describes a member that gets exactly these arguments. pages is the URL of its /health.
func Command(program string, args []string, pages string) *Daemon {
	return &Daemon{Program: program, Pages: pages, args: args}
}
