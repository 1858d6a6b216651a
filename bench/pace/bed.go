package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/internal/members"
	"sluice/bench/process"
)

type server struct {
	program string
	flags   []string
	archive bool // to an S3 server on loopback
}

// bed is the processes of one run.
type bed struct {
	s3      *process.S3 // nil without an archive
	cluster *members.Cluster
	leader  *process.Daemon
	client  *clientv3.Client // of the leader
}

func startBed(ctx context.Context, s server, count int) (*bed, error) {
	c, err := members.New(members.Config{Program: s.program, Count: count, Flags: s.flags, Prefix: "sluice-pace-"})
	if err != nil {
		return nil, err
	}
	b := &bed{cluster: c}
	if err := b.start(ctx, s); err != nil {
		return nil, errors.Join(err, b.close())
	}
	return b, nil
}

func (b *bed) start(ctx context.Context, s server) (err error) {
	if s.archive {
		flags, err := b.startArchive(ctx)
		if err != nil {
			return err
		}
		for _, d := range b.cluster.Members {
			d.Extra = slices.Concat(flags, d.Extra)
		}
		b.cluster.SetEnv(b.s3.Env())
	}
	if err := b.cluster.Start(ctx); err != nil {
		return err
	}
	if b.leader, err = b.cluster.Leader(ctx); err != nil {
		return err
	}
	if b.client, err = b.leader.Connect(); err != nil || !s.archive {
		return err
	}
	return b.awaitBase(ctx)
}

func (b *bed) close() (err error) {
	if b.client != nil {
		err = b.client.Close()
	}
	if b.s3 != nil {
		b.s3.Kill() // its files are in the cluster's directory
	}
	return errors.Join(err, b.cluster.Stop())
}

// put makes the nth put of a load.
func (b *bed) put(ctx context.Context, n int) (revision int64, _ error) {
	response, err := b.client.Put(ctx, fmt.Sprint("pace/", n%keys), randomValue())
	if err != nil {
		return 0, err
	}
	return response.Header.Revision, nil
}

// randomValue compresses to half its size, so that the archive has real work to do.
func randomValue() string {
	var random [valueBytes / 2]byte
	_, _ = rand.Read(random[:]) // it never fails
	return hex.EncodeToString(random[:])
}
