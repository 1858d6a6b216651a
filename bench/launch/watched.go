package launch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/bench/process"
)

// StartWatched starts the members and returns when all are healthy. Unlike Start, it reports their exits on Exits, and
// explains a failure in one line instead of quoting the log. After an error, it has called Stop.
func (c *Cluster) StartWatched(ctx context.Context) error {
	if err := c.startWatched(ctx); err != nil {
		return errors.Join(err, c.Stop())
	}
	return nil
}

func (c *Cluster) startWatched(ctx context.Context) error {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	c.exits = make(chan *process.Daemon, len(c.Members))
	c.Exits = c.exits
	for _, d := range c.Members {
		if err := c.spawn(d); err != nil {
			return err
		}
		c.watched++
		go func() {
			<-d.Exited()
			c.exits <- d
			cancel() // the others may never find a quorum
		}()
	}
	err := c.Await(waiting)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil:
		return nil
	}
	if exit := c.Failure(); exit != nil {
		return exit
	}
	if c.slowDisk.Delay >= time.Second {
		return fmt.Errorf("the members did not become healthy within a minute. A start needs dozens of syncs, and %s: "+
			"lower --slow-disk", &c.slowDisk)
	}
	return fmt.Errorf("the members did not become healthy within a minute%s", lastWords(c.log(c.Members[0])))
}

// Restart starts a member again after Exits has delivered it. It does not wait for the member to become healthy. The
// result takes the member's place in Members.
func (c *Cluster) Restart(exited *process.Daemon) (*process.Daemon, error) {
	d := new(*exited) // after a failure, Stop still needs the old process
	if err := c.spawn(d); err != nil {
		return nil, err
	}
	c.Members[slices.Index(c.Members, exited)] = d
	go func() {
		<-d.Exited()
		c.exits <- d
	}()
	return d, nil
}

// Failure describes the first member that has exited, or returns nil if all are running.
func (c *Cluster) Failure() error {
	for _, d := range c.Members[:c.watched] {
		if d.HasExited() {
			return c.ExitError(d)
		}
	}
	return nil
}
