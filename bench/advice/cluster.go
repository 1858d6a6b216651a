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
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/bench/lean"
	"sluice/bench/process"
	"sluice/bench/stats"
	"sluice/runtime/settings"
	"sluice/server/tune"
)

// The load: a closed loop of puts, spread over the members.
const (
	connections = 48
	inFlight    = 2 // per connection
	valueBytes  = 256
	keys        = 1000 // per connection
)

// cluster is three members in a temporary directory.
type cluster struct {
	members  *process.Cluster
	dir      string // also holds a link named sluice to the program
	endpoint string // for sluice tune
}

// startCluster starts the members with every sync delayed by syncDelay.
func startCluster(ctx context.Context, program string, syncDelay time.Duration) (_ *cluster, err error) {
	c := &cluster{}
	if c.dir, err = os.MkdirTemp("", "sluice-advice-"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.stop())
		}
	}()
	if program, err = filepath.Abs(program); err != nil {
		return nil, err
	}
	if err := os.Symlink(program, filepath.Join(c.dir, "sluice")); err != nil {
		return nil, err
	}
	if c.members, err = process.NewCluster([]string{program, program, program}, c.dir, false); err != nil {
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
	c.endpoint = strings.TrimPrefix(c.members.Members[0].Client, "http://")
	return c, nil
}

func (c *cluster) stop() error {
	if c.members != nil {
		c.members.Kill()
	}
	return os.RemoveAll(c.dir)
}

// shell runs a command line as a user would paste it.
func (c *cluster) shell(ctx context.Context, line string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "sh", "-c", line)
	cmd.Env = append(os.Environ(), "PATH="+c.dir+string(os.PathListSeparator)+os.Getenv("PATH"))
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
	var succeeded atomic.Int64
	var group errgroup.Group
	value, urls, began := make([]byte, valueBytes), c.members.Endpoints(), time.Now()
	for client := range connections {
		group.Go(func() error {
			conn, err := lean.Dial(ctx, strings.TrimPrefix(urls[client%len(urls)], "http://"), nil, nil)
			if err != nil {
				return err
			}
			var key []byte
			sent, rejected := 0, 0
			calls, err := conn.Run(ctx, lean.Load{
				InFlight: inFlight, Until: began.Add(duration), Latency: new(stats.Histogram),
				Failed: func(error) { rejected++ },
				Next: func(_ int, _ time.Time, dst []byte) (string, []byte) {
					sent++
					key = fmt.Appendf(key[:0], "advice/%d/%d", client, sent%keys)
					dst = protowire.AppendBytes(protowire.AppendTag(dst, 1, protowire.BytesType), key)
					dst = protowire.AppendBytes(protowire.AppendTag(dst, 2, protowire.BytesType), value)
					return "/etcdserverpb.KV/Put", dst
				},
			})
			succeeded.Add(int64(calls - rejected))
			return errors.Join(err, conn.Close())
		})
	}
	err := group.Wait()
	return float64(succeeded.Load()) / time.Since(began).Seconds(), err
}
