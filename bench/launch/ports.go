package launch

import (
	"fmt"
	"path/filepath"
	"slices"

	"sluice/bench/process"
	"sluice/internal/ports"
)

const (
	// PortStep is the distance between two members' ports: 2379 and 2380, 12379 and 12380, and so on.
	PortStep = 10000
	portMax  = 65535
)

// CheckPort reports whether count members fit above the first member's client port.
func CheckPort(port, count int) error {
	if limit := portMax - 1 - (count-1)*PortStep; port < 1 || port > limit {
		return fmt.Errorf("--port must be between 1 and %d, because each further member adds %d", limit, PortStep)
	}
	return nil
}

// onFixedPorts is like process.NewCluster, but counts the ports from cfg.Port.
func onFixedPorts(cfg Config, dir string) (*process.Cluster, error) {
	c := &process.Cluster{}
	var initial []string
	for i := range cfg.Count {
		client, err := unusedURL(cfg.Port + i*PortStep)
		if err != nil {
			return nil, err
		}
		peer, err := unusedURL(cfg.Port + i*PortStep + 1)
		if err != nil {
			return nil, err
		}
		name := fmt.Sprint("m", i+1)
		c.Members = append(c.Members, &process.Daemon{
			Program: cfg.Program, Name: name, Dir: filepath.Join(dir, name, "data"),
			Client: client, Peer: peer, Extra: cfg.Flags,
		})
		initial = append(initial, name+"="+peer)
	}
	for i, d := range c.Members {
		d.Others = slices.Concat(initial[:i], initial[i+1:])
	}
	return c, nil
}

// unusedURL fails if the port is in use, because a server that already listens there would pass the health check.
func unusedURL(port int) (string, error) {
	if err := ports.Check(port); err != nil {
		return "", fmt.Errorf("%w\nStop the program that uses this port, or choose others with --port", err)
	}
	return fmt.Sprint("http://127.0.0.1:", port), nil
}
