//go:build integration || long

package outside

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// setup configures a new network namespace, and runs its arguments. The shell stays as process 1 to reap orphans, and
// the kernel kills every process of the namespace when it exits.
//
// TestEtcdPeerLocalAddr finds its host's address by looking up the route to 8.8.8.8, which here is the loopback device.
const setup = `set -e
PATH=$PATH:/usr/sbin:/sbin
ip link set lo up
ip address add 192.0.2.1/32 dev lo
ip route add 8.8.8.8/32 dev lo src 192.0.2.1
"$@"
exit`

// execute runs the test binary in its own namespaces and directory, and returns its output.
func (s *builtSuite) execute(ctx context.Context, limit time.Duration, flags, env []string) (out string, err error) {
	root, err := os.MkdirTemp("", "o") // a short name, because the tests put Unix sockets there
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(root)) }()
	if err := s.layOut(root); err != nil {
		return "", err
	}
	// The binary's own timeout comes first, and prints its goroutines.
	ctx, cancel := context.WithTimeout(ctx, limit+30*time.Second)
	defer cancel()
	args := []string{"--net", "--pid", "--mount-proc", "--kill-child"}
	if os.Geteuid() != 0 {
		args = append(args, "--map-root-user")
	}
	args = append(args, "sh", "-c", setup, "sh", s.binary, "-test.timeout="+limit.String())
	cmd := exec.CommandContext(ctx, "unshare", append(args, flags...)...)
	cmd.Dir = filepath.Join(root, "tests", "suite")
	cmd.Env = append(cmd.Environ(), "TMPDIR="+filepath.Join(root, "t"), "SLUICE_PROGRAM="+s.server)
	cmd.Env = append(cmd.Env, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	text, err := cmd.CombinedOutput()
	return string(text), err
}

// layOut makes root look like a checkout of etcd.
func (s *builtSuite) layOut(root string) (err error) {
	for _, dir := range []string{"bin", "t", "tests/suite"} {
		err = errors.Join(err, os.MkdirAll(filepath.Join(root, dir), 0o700))
	}
	for name, target := range s.links {
		err = errors.Join(err, os.Symlink(target, filepath.Join(root, name)))
	}
	return err
}
