package process

import (
	"strings"

	"sluice/internal/ports"
)

// GRPCProxy describes a grpc-proxy in front of d, on a free loopback port. It runs d's program. With flags for TLS, the
// caller must also set the scheme of Client and the TLS field.
func (d *Daemon) GRPCProxy(flags ...string) (*Daemon, error) {
	address, err := ports.Free()
	if err != nil {
		return nil, err
	}
	return &Daemon{
		Program: d.Program, Name: strings.TrimSpace(d.Name + " proxy"), Client: "http://" + address, Extra: flags,
		args: []string{
			"grpc-proxy", "start", "--endpoints=" + d.Client, "--listen-addr=" + address, "--advertise-client-url=",
		},
	}, nil
}
