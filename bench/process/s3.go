package process

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"sluice/internal/ports"
)

// The bucket and the credentials of every S3 server that StartS3 runs.
const (
	S3Bucket    = "sluice"
	S3AccessKey = "test-access-key"
	S3SecretKey = "test-secret-key"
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

// S3 is rclone's S3 server on loopback. It checks signatures, and opens no connection of its own.
//
// Unlike Amazon's, it writes an object in place: an upload in progress is visible, and Kill may leave it incomplete.
type S3 struct {
	Endpoint string // http://host:port
	// Dir holds the objects of S3Bucket as plain files. The server caches listings, so stop it to change them.
	Dir string

	address string
	daemon  *Daemon
}

// StartS3 runs rclone with an empty bucket below dir, and returns when it listens. The caller kills it.
func StartS3(ctx context.Context, rclone, dir string) (*S3, error) {
	address, err := ports.Free()
	if err != nil {
		return nil, err
	}
	buckets := filepath.Join(dir, "buckets")
	s := &S3{Endpoint: "http://" + address, Dir: filepath.Join(buckets, S3Bucket), address: address}
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the bucket: %w", err)
	}
	s.daemon = Command(rclone, []string{
		"serve", "s3", buckets, "--addr=" + address, "--auth-key=" + S3AccessKey + "," + S3SecretKey,
		"--config=", "--cache-dir=" + filepath.Join(dir, "cache"),
	}, "")
	return s, s.Start(ctx)
}

// Start runs the server again after Kill, with the same address and objects.
func (s *S3) Start(ctx context.Context) error {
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
		return fmt.Errorf("%w: rclone:\n%s", ErrNotReady, s.daemon.Log())
	}
}

// Kill ends the server at once.
func (s *S3) Kill() { s.daemon.Kill() }

// Env returns the standard variables with which a client reaches the server.
func (s *S3) Env() []string {
	return []string{
		"AWS_ACCESS_KEY_ID=" + S3AccessKey, "AWS_SECRET_ACCESS_KEY=" + S3SecretKey, "AWS_REGION=us-east-1",
		"AWS_EC2_METADATA_DISABLED=true",
	}
}
