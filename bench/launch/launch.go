// Package launch starts the Sluice or etcd processes of every benchmark, and of the local command, on loopback.
//
// Start returns a running cluster. New only describes one, for a caller that starts the members itself, one by one or
// with StartWatched. Either is ended by Stop.
package launch

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
)

// Config describes a cluster.
type Config struct {
	Program string
	Count   int
	Flags   []string // additional flags of every member
	Env     []string // additional environment of every member

	// Dir holds the data directories, and outlives the cluster. If it is empty, they are in a temporary directory, for
	// which Parent and Prefix are the arguments of os.MkdirTemp. The default prefix is "sluice-".
	Dir, Parent, Prefix string

	Port  int  // the first member's client port; 0 picks free ports
	Links bool // route peer connections through proxies that can delay and cut them
	Logs  bool // make StartWatched write a log file for each member into the directory; see LogName

	RTT      time.Duration // the round trip between members; above 0, it implies Links
	SlowDisk SlowDisk
}

// Cluster is a set of members, named m1, m2 and so on, and their directory. The caller must call Stop.
type Cluster struct {
	*process.Cluster
	Dir string
	// Exits receives each member once its process has exited. Only StartWatched sets it.
	Exits <-chan *process.Daemon
	// The function Start sets the member that leads at first, and the client URLs, beginning with that member's.
	FirstLeader *process.Daemon
	URLs        []string

	clients   []*clientv3.Client
	temporary bool
	slowDisk  SlowDisk
	exits     chan *process.Daemon
	watched   int              // the number of members that StartWatched has spawned
	logStarts map[string]int64 // by name: where the latest run begins in the log file; nil without files
}

// New describes a cluster without starting it. After an error, nothing is left behind.
func New(cfg Config) (_ *Cluster, err error) {
	c := &Cluster{temporary: cfg.Dir == "", slowDisk: cfg.SlowDisk}
	if cfg.Logs {
		c.logStarts = map[string]int64{}
	}
	if c.temporary {
		c.Dir, err = os.MkdirTemp(cfg.Parent, cmp.Or(cfg.Prefix, "sluice-"))
	} else {
		c.Dir, err = filepath.Abs(cfg.Dir)
	}
	if err != nil {
		return nil, fmt.Errorf("create a data directory: %w", err)
	}
	if cfg.Port == 0 {
		programs := slices.Repeat([]string{cfg.Program}, cfg.Count)
		c.Cluster, err = process.NewCluster(programs, c.Dir, false, cfg.Flags...)
	} else {
		c.Cluster, err = onFixedPorts(cfg, c.Dir)
	}
	if err != nil {
		return nil, errors.Join(err, c.removeTemporary())
	}
	if cfg.Links || cfg.RTT > 0 {
		if err := c.Interpose(); err != nil {
			return nil, errors.Join(err, c.Stop())
		}
		c.Links.SetRoundTrip(cfg.RTT)
	}
	c.SetEnv(cfg.Env)
	cfg.SlowDisk.apply(c)
	return c, nil
}

// Stop ends the members and removes a temporary directory. Members that StartWatched started in a lasting directory
// shut down cleanly; all others are killed.
func (c *Cluster) Stop() error {
	for _, client := range c.clients {
		_ = client.Close() // reports only the cancellation that it causes
	}
	var err error
	if !c.temporary {
		err = c.shutDown()
	}
	c.Kill()
	for _, d := range c.Members {
		d.RemoveSocket()
	}
	return errors.Join(err, c.removeTemporary())
}

func (c *Cluster) shutDown() error {
	failures := make([]error, c.watched)
	var wg sync.WaitGroup
	for i, d := range c.Members[:c.watched] {
		wg.Go(func() {
			if err := d.Stop(); err != nil && !errors.Is(err, os.ErrProcessDone) {
				failures[i] = fmt.Errorf("member %s did not shut down and was killed%s", d.Name, lastWords(c.log(d)))
			}
		})
	}
	wg.Wait()
	return errors.Join(failures...)
}

func (c *Cluster) removeTemporary() error {
	if !c.temporary {
		return nil
	}
	return os.RemoveAll(c.Dir)
}
