package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/internal/testkit"
)

// python is Debian's interpreter. Another one on the PATH would not see Debian's packages.
const python = "/usr/bin/python3"

// need returns the first file that matches pattern, or skips the test.
func need(t *testing.T, pattern string) string {
	t.Helper()
	matches, err := filepath.Glob(pattern)
	testkit.Check(t, err)
	if len(matches) == 0 {
		process.SkipMissing(t, fmt.Errorf("%s is missing; .ci/tools installs it", pattern))
	}
	return matches[0]
}

// needCached is like need, for a pattern within the directory that .ci/tools fills.
func needCached(t *testing.T, pattern string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	testkit.Check(t, err)
	return need(t, filepath.Join(cache, "sluice-clients", pattern))
}

// library is a client library with the command that runs its worker.
type library struct {
	name     string
	command  []string
	env      []string
	policies []string // gRPC's balancing policies; none if the library balances by itself
}

// needLibraries finds the libraries and compiles the Java worker.
func needLibraries(t *testing.T) []library {
	t.Helper()
	need(t, "/usr/lib/python3/dist-packages/etcd3")
	modules := needCached(t, "node/node_modules")
	classes := t.TempDir()
	classPath := classes
	for _, jar := range strings.Fields(`grpc-api grpc-context grpc-core grpc-netty grpc-stub gson guava jctools-core
		netty-buffer netty-codec netty-codec-http netty-codec-http2 netty-codec-socks netty-common netty-handler
		netty-handler-proxy netty-resolver netty-transport perfmark-api protobuf`) {
		classPath += ":" + need(t, "/usr/share/java/"+jar+".jar")
	}
	const lightJIT = "-XX:TieredStopAtLevel=1" // saves CPU time in a short run
	javac := exec.CommandContext(t.Context(), "javac", "-J"+lightJIT, "-cp", classPath, "-d", classes,
		"testdata/Worker.java")
	if out, err := javac.CombinedOutput(); err != nil {
		t.Fatalf("javac: %v\n%s", err, out)
	}
	policies := []string{"round_robin", "pick_first"}
	return []library{
		{name: "c-core", command: []string{python, "testdata/worker.py"}, policies: policies},
		{name: "java", command: []string{"java", lightJIT, "-cp", classPath, "Worker"}, policies: policies},
		{name: "node", command: []string{"node", "testdata/worker.js"}, env: []string{"NODE_PATH=" + modules}},
	}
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

func tail(text string, bytes int) string { return text[max(len(text)-bytes, 0):] }
