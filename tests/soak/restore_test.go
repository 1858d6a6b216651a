//go:build integration || long

package soak

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// verifyRestore restores a revision from the archive, and compares its keys with the cluster's.
func (s *site) verifyRestore(revision int64) error {
	want, err := s.read(s.root[s.survivor], "", clientv3.WithRev(revision))
	if err != nil {
		return err
	}
	d := testkit.Member(s.t, s.survivor.Program)
	s.secureClients(d)
	if err := s.retry(func(context.Context) error { // until the revision is uploaded
		return s.runOnArchive("restore", "--data-dir="+d.Dir, "--name="+d.Name, "--initial-cluster="+d.Name+"="+d.Peer,
			fmt.Sprint("--to-revision=", revision))
	}); err != nil {
		return err
	}
	testkit.Start(s.t, d)
	got, err := s.read(testkit.Connect(s.t, d), "")
	if err == nil && !slices.EqualFunc(got, want, func(a, b *mvccpb.KeyValue) bool { return proto.Equal(a, b) }) {
		err = fmt.Errorf("the %d restored keys differ from the cluster's %d", len(got), len(want))
	}
	return errors.Join(err, s.runOnArchive("archive", "list"), s.runOnArchive("archive", "verify"))
}

// runOnArchive runs a subcommand and logs its output.
func (s *site) runOnArchive(args ...string) error {
	cmd := exec.CommandContext(testkit.Within(s.t, 5*wait.Limit), s.survivor.Program,
		append(args, archiveURL, "--archive-endpoint="+s.s3.Endpoint, "--identity="+s.path("archive.key"))...)
	cmd.Env = append(os.Environ(), s.s3.Env()...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("sluice %v: %w\n%s", args, err, out)
	}
	s.t.Logf("%s", out)
	return nil
}

// read returns the keys with a prefix.
func (s *site) read(c *clientv3.Client, prefix string, options ...clientv3.OpOption) (kvs []*mvccpb.KeyValue, _ error) {
	err := s.retry(func(ctx context.Context) error {
		response, err := c.Get(ctx, prefix, append(options, clientv3.WithPrefix())...)
		if err == nil {
			kvs = response.Kvs
		}
		return err
	})
	return kvs, err
}
