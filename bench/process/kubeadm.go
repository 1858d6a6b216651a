package process

import (
	"sync"

	"sluice/internal/ports"
)

var kubeadm = sync.OnceValues(foreign{
	env: "SLUICE_KUBEADM", name: "kubeadm", folder: "sluice-kube", version: kubeVersion,
	module: "kube", pkg: "k8s.io/kubernetes/cmd/kubeadm", unoptimized: true,
	ldflags: "-s -w -X k8s.io/component-base/version.gitVersion=v" + kubeVersion,
}.build)

// Kubeadm returns kubeadm. The environment variable SLUICE_KUBEADM names a program to use instead.
func Kubeadm() (string, error) { return kubeadm() }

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
