package process

import (
	"sluice/internal/ports"
)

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
