package controlplane

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/bench/command/host"
	"sluice/bench/command/record"
	"sluice/bench/compare"

	benchmark "sluice/bench/command/measure"
)

const replayAbout = `Records a real Kubernetes control plane on three members of Sluice and of etcd 3.7.4, and replays ` +
	`each recording on the same members. The last table of each replay compares it with the original. Needs Linux.`

// Replay is the command compare replay.
func Replay(ctx context.Context, h host.Host, args []string) error {
	c, f := compare.New(h, "replay", replayAbout)
	o := options{Comparison: c, duration: 70 * time.Second}
	servers, err := o.parse(f, args, "control", "json", "pairs")
	if err != nil {
		return err
	}
	for _, server := range servers {
		err := withStore(ctx, o.Config(server, 3), func(s store) error { return o.recordAndReplay(ctx, s) })
		if err != nil {
			return fmt.Errorf("%s: %w", server.Name, err)
		}
	}
	return nil
}

func (o *options) recordAndReplay(ctx context.Context, s store) error {
	file := filepath.Join(s.Dir, "traffic.rec")
	connection := []string{
		"--endpoints", strings.Join(s.Endpoints(), ","), "--cacert", filepath.Join(s.Dir, "ca.pem"),
		"--cert", filepath.Join(s.Dir, "member.pem"), "--key", filepath.Join(s.Dir, "member.key"),
	}
	err := controlPlane(o.kubernetes, o.duration).run(ctx, s, func(work func() error) error {
		var recorder errgroup.Group
		recorder.Go(func() error {
			return record.Run(ctx, o.Host, append(connection, "--out", file, "--duration", o.duration.String()))
		})
		return errors.Join(work(), recorder.Wait())
	})
	if err != nil {
		return err
	}
	return benchmark.Stages(ctx, o.Host, append(connection, "--replay", file))
}
