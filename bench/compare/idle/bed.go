package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"

	"sluice/bench/launch"
	"sluice/bench/internal/scenario"
	"sluice/bench/process"
)

type server struct {
	program string
	flags   []string
	archive bool // to an S3 server on loopback
}

// bed is the processes of one run.
type bed struct {
	*scenario.Cluster
	s3 *process.S3 // nil without an archive
}

func startBed(ctx context.Context, s server, count int) (b *bed, err error) {
	b = &bed{}
	cfg := members.Config{Program: s.program, Count: count, Flags: s.flags, Prefix: "sluice-pace-"}
	if !s.archive {
		b.Cluster, err = scenario.Start(ctx, cfg, nil)
	} else if b.Cluster, err = scenario.Start(ctx, cfg, func(c *members.Cluster) error {
		return b.startArchive(ctx, c)
	}); err == nil {
		err = b.awaitBase(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, b.close())
	}
	return b, nil
}

func (b *bed) close() error {
	if b.s3 != nil {
		b.s3.Kill() // its files are in the cluster's directory
	}
	if b.Cluster == nil {
		return nil
	}
	return b.Close()
}

// put makes the nth put of a load.
func (b *bed) put(ctx context.Context, n int) (revision int64, _ error) {
	response, err := b.Client.Put(ctx, fmt.Sprint("pace/", n%keys), randomValue())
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
