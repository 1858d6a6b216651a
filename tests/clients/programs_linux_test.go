//go:build integration || long

package clients

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// python is Debian's interpreter. Another one on the PATH would not see Debian's packages.
const python = "/usr/bin/python3"

// needFile returns the first file that matches pattern, or skips the test.
func needFile(t *testing.T, pattern string) string {
	t.Helper()
	matches, err := filepath.Glob(pattern)
	testkit.Check(t, err)
	if len(matches) == 0 {
		need.SkipMissing(t, fmt.Errorf("%s is missing; .ci/tools installs it", pattern))
	}
	return matches[0]
}

// needCached is like need, for a pattern within the directory that .ci/tools fills.
func needCached(t *testing.T, pattern string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	testkit.Check(t, err)
	return needFile(t, filepath.Join(cache, "sluice-clients", pattern))
}

// program is a running client whose standard output and standard error go to files.
type program struct {
	name   string
	dir    string
	exited chan struct{}
}

// startProgram runs cmd until the test ends. It passes on none of the variables that name a proxy or another server.
func startProgram(t *testing.T, name string, cmd *exec.Cmd, user *syscall.Credential) *program {
	t.Helper()
	p := &program{name: name, dir: t.TempDir(), exited: make(chan struct{})}
	create := func(name string) *os.File {
		file, err := os.Create(filepath.Join(p.dir, name))
		testkit.Check(t, err)
		t.Cleanup(func() { testkit.Check(t, file.Close()) })
		return file
	}
	cmd.Stdout, cmd.Stderr = create("stdout"), create("stderr")
	for _, variable := range []string{"PATH", "GRPC_TRACE", "GRPC_VERBOSITY"} {
		if value, ok := os.LookupEnv(variable); ok {
			cmd.Env = append(cmd.Env, variable+"="+value)
		}
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: user, Pdeathsig: syscall.SIGTERM}
	_, err := cmd.StdinPipe() // stays open until the program has ended
	testkit.Check(t, err)
	testkit.Check(t, cmd.Start())
	go func() {
		_ = cmd.Wait() // any exit before the test's end is a failure
		close(p.exited)
	}()
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s:\n%s\n%s", name, tail(p.read(t, "stdout"), 300), tail(p.read(t, "stderr"), 4000))
		}
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended
		kill := time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() })
		defer kill.Stop()
		<-p.exited
	})
	return p
}

// read returns the complete lines that the program has written to "stdout" or "stderr".
func (p *program) read(t *testing.T, stream string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(p.dir, stream))
	testkit.Check(t, err)
	text := string(content)
	return text[:strings.LastIndexByte(text, '\n')+1]
}

// mustRun ends the test if the program has exited.
func (p *program) mustRun(t *testing.T) {
	t.Helper()
	select {
	case <-p.exited:
		t.Fatalf("%s has exited:\n%s", p.name, tail(p.read(t, "stderr"), 2000))
	default:
	}
}

// request calls a program's REST API. It returns the body, and an error unless the status is 200 or 204.
func request(ctx context.Context, method, url, body string, header http.Header) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Close = true
	maps.Copy(r.Header, header)
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusNoContent {
		return nil, fmt.Errorf("%s %s: %s: %s", method, url, response.Status, text)
	}
	return text, err
}

func tail(text string, bytes int) string { return text[max(len(text)-bytes, 0):] }
