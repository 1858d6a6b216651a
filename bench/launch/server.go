package launch

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
)

// Server is a program to measure.
type Server struct {
	Name, Program string
	Flags, Env    []string
}

// Address returns the host and port of a member.
func Address(d *process.Daemon) string {
	return strings.TrimPrefix(strings.TrimPrefix(d.Client, "http://"), "https://")
}

// AwaitRevision returns once the member serves a read at or after revision. Only ctx limits the wait.
func AwaitRevision(ctx context.Context, d *process.Daemon, revision int64, opts ...clientv3.OpOption) error {
	return poll(ctx, d, 20*time.Millisecond, func() (bool, error) {
		current, err := readRevision(ctx, d, opts)
		return current >= revision, err
	})
}

// poll repeats check until it reports true without an error, the member exits or ctx ends.
func poll(ctx context.Context, d *process.Daemon, interval time.Duration, check func() (bool, error)) error {
	for {
		done, err := check()
		if err == nil && done {
			return nil
		}
		select {
		case <-time.After(interval):
		case <-d.Exited():
			return ExitError(d)
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}

// readRevision uses a new client each time, because a client that has failed to connect backs off for seconds.
func readRevision(ctx context.Context, d *process.Daemon, opts []clientv3.OpOption) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", Address(d))
	if err != nil {
		return 0, err
	}
	_ = conn.Close() // it only shows that the member listens
	c, err := d.Connect()
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }() // the call has returned
	resp, err := c.Get(ctx, "ready", opts...)
	if err != nil {
		return 0, err
	}
	return resp.Header.Revision, nil
}

// Explain returns the cause of a member's exit in place of err, which is then only a symptom.
func Explain(d *process.Daemon, err error) error {
	if err == nil {
		return nil
	}
	select {
	case <-d.Exited():
		if d.State() == nil { // the program could not be started
			return err
		}
		return ExitError(d)
	case <-time.After(100 * time.Millisecond): // connections break just before the process ends
		return err
	}
}
