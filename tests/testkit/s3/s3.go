// Package s3 runs rclone's S3 server for tests.
package s3

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"sluice/bench/process"
	"sluice/internal/ports"
)

// The bucket and the credentials of every S3 server that StartServer runs.
const (
	Bucket    = "sluice"
	AccessKey = "test-access-key"
	SecretKey = "test-secret-key"
)

// rcloneVersion is the release that .ci/run installs.
const rcloneVersion = "1.73.3"

// Rclone returns the rclone that .ci/run installs in the user's cache directory, or the program that the variable
// SLUICE_RCLONE names. It must be 1.65 or later.
func Rclone() (string, error) {
	if program := os.Getenv("SLUICE_RCLONE"); program != "" {
		return program, nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find rclone: %w", err)
	}
	program := filepath.Join(cache, "sluice-rclone", rcloneVersion, "bin", "rclone")
	if _, err := os.Stat(program); err != nil {
		return "", fmt.Errorf("install rclone as .ci/run does, or set SLUICE_RCLONE: %w", err)
	}
	return program, nil
}

// Server is rclone's S3 server on loopback. It checks signatures, and opens no connection of its own.
//
// Unlike Amazon's, it writes an object in place: an upload in progress is visible, and Kill may leave it incomplete.
type Server struct {
	Endpoint string // http://host:port
	// Dir holds the objects of Bucket as plain files. The server caches listings, so stop it to change them.
	Dir string

	address string
	daemon  *process.Daemon
}

// StartServer runs rclone with an empty bucket below dir, and returns when it listens. The caller kills it.
func StartServer(ctx context.Context, rclone, dir string) (*Server, error) {
	address, err := ports.Free()
	if err != nil {
		return nil, err
	}
	buckets := filepath.Join(dir, "buckets")
	s := &Server{Endpoint: "http://" + address, Dir: filepath.Join(buckets, Bucket), address: address}
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the bucket: %w", err)
	}
	s.daemon = process.Command(rclone, []string{
		"serve", "s3", buckets, "--addr=" + address, "--auth-key=" + AccessKey + "," + SecretKey,
		"--config=", "--cache-dir=" + filepath.Join(dir, "cache"),
	}, "")
	return s, s.Start(ctx)
}

// Start runs the server again after Kill, with the same address and objects.
func (s *Server) Start(ctx context.Context) error {
	if err := s.daemon.Spawn(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		if conn, err := net.Dial("tcp", s.address); err == nil {
			return conn.Close()
		}
		select {
		case <-s.daemon.Exited():
		case <-ctx.Done():
		case <-time.After(20 * time.Millisecond):
			continue
		}
		s.Kill()
		return fmt.Errorf("%w: rclone:\n%s", process.ErrNotReady, s.daemon.Log())
	}
}

// Kill ends the server at once.
func (s *Server) Kill() { s.daemon.Kill() }

// Env returns the standard variables with which a client reaches the server.
func (s *Server) Env() []string {
	return []string{
		"AWS_ACCESS_KEY_ID=" + AccessKey, "AWS_SECRET_ACCESS_KEY=" + SecretKey, "AWS_REGION=us-east-1",
		"AWS_EC2_METADATA_DISABLED=true",
	}
}
