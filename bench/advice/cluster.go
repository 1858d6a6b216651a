package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"sluice/bench/launch"
	"sluice/bench/internal/probe"
	"sluice/bench/load/puts"
	"sluice/runtime/settings"
	"sluice/server/cli/tune"
)

// The load: a closed loop of puts, spread over the members.
const (
	connections = 48
	inFlight    = 2 // per connection
	valueBytes  = 256
)

// cluster is three members in a temporary directory.
type cluster struct {
	members  *members.Cluster // its directory also holds a link named sluice to the program
	endpoint string           // for sluice tune
}

// startCluster starts the members with every sync delayed by syncDelay.
func startCluster(ctx context.Context, program string, syncDelay time.Duration) (_ *cluster, err error) {
	if program, err = filepath.Abs(program); err != nil {
		return nil, err
	}
	c := &cluster{}
	if c.members, err = members.New(members.Config{Program: program, Count: 3, Prefix: "sluice-advice-"}); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.stop())
		}
	}()
	if err := os.Symlink(program, filepath.Join(c.members.Dir, "sluice")); err != nil {
		return nil, err
	}
	for _, d := range c.members.Members {
		if syncDelay > 0 {
			if err := d.DelaySyncs(ctx, syncDelay); err != nil {
				return nil, err
			}
		}
	}
	if err := c.members.Start(ctx); err != nil {
		return nil, err
	}
	c.endpoint = probe.Address(c.members.Members[0])
	return c, nil
}

func (c *cluster) stop() error { return c.members.Stop() }

// shell runs a command line as a user would paste it.
func (c *cluster) shell(ctx context.Context, line string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "sh", "-c", line)
	cmd.Env = append(os.Environ(), "PATH="+c.members.Dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s%s", line, err, out, &stderr)
	}
	return out, nil
}

func (c *cluster) tuneCommand(change string) string {
	return "sluice tune --cluster --endpoint " + c.endpoint + " " + change
}

// current returns name=value for a setting.
func (c *cluster) current(ctx context.Context, name string) (string, error) {
	out, err := c.shell(ctx, "sluice tune -o json --endpoint "+c.endpoint+" "+name)
	if err != nil {
		return "", err
	}
	var values []settings.Value
	if err := json.Unmarshal(out, &values); err != nil || len(values) != 1 {
		return "", fmt.Errorf("unexpected output of sluice tune: %s", out)
	}
	return name + "=" + values[0].Value, nil
}

func (c *cluster) advise(ctx context.Context) (a tune.Advice, err error) {
	out, err := c.shell(ctx, "sluice tune --advise -o json --endpoint "+c.endpoint)
	if err == nil {
		err = json.Unmarshal(out, &a)
	}
	return a, err
}

// load runs puts for a while and returns the successful ones per second.
func (c *cluster) load(ctx context.Context, duration time.Duration) (float64, error) {
	l := puts.Load{Connections: connections, InFlight: inFlight, ValueBytes: valueBytes, Duration: duration}
	r, err := l.Run(ctx, c.members.Endpoints())
	return r.Rate(), err
}
