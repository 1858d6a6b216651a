//go:build integration || long

package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"sluice/tests/testkit"
)

// library is a client library that has a worker in testdata.
type library struct {
	name     string
	command  func(*testing.T) *exec.Cmd // skips the test if the library is missing
	policies []string                   // gRPC's balancing policies; none if the library balances by itself
	noLock   bool
}

var (
	grpcPolicies = []string{"round_robin", "pick_first"}

	cCore     = library{name: "c-core", command: pythonCommand("etcd3", "worker_grpc.py"), policies: grpcPolicies}
	java      = library{name: "java", command: javaCommand, policies: grpcPolicies}
	node      = library{name: "node", command: nodeCommand}
	lua       = library{name: "lua", command: nginxCommand, noLock: true}
	etcd3gw   = library{name: "etcd3gw", command: pythonCommand("etcd3gw", "worker_etcd3gw.py")}
	websocket = library{name: "websocket", command: pythonCommand("websocket", "worker_websocket.py")}
)

// start starts one worker, with the library's first policy.
func (l library) start(t *testing.T, a access) session {
	policy := ""
	if l.policies != nil {
		policy = l.policies[0]
	}
	return startWorker(t, l.name, l, policy, a)
}

func pythonCommand(module, script string) func(*testing.T) *exec.Cmd {
	return func(t *testing.T) *exec.Cmd {
		needFile(t, "/usr/lib/python3/dist-packages/"+module)
		return exec.Command(python, "-B", filepath.Join("testdata", script))
	}
}

func nodeCommand(t *testing.T) *exec.Cmd {
	cmd := exec.Command("node", "testdata/worker.js")
	cmd.Env = []string{"NODE_PATH=" + needCached(t, "node/node_modules")}
	return cmd
}

func nginxCommand(t *testing.T) *exec.Cmd {
	usr := needCached(t, "nginx/usr")
	testdata, err := filepath.Abs("testdata")
	testkit.Check(t, err)
	modules := fmt.Sprintf("load_module %q; load_module %q;",
		usr+"/lib/nginx/modules/ndk_http_module.so", usr+"/lib/nginx/modules/ngx_http_lua_module.so")
	cmd := exec.Command(usr+"/sbin/nginx", "-e", "stderr", "-p", t.TempDir(), "-g", modules,
		"-c", testdata+"/nginx.conf")
	cmd.Env = []string{
		"LUA_PATH=" + testdata + "/?.lua;" + usr + "/share/lua/5.1/?.lua",
		"LUA_CPATH=" + needFile(t, usr+"/lib/*/lua/5.1") + "/?.so",
	}
	return cmd
}

// lightJIT saves CPU time in a short run.
const lightJIT = "-XX:TieredStopAtLevel=1"

// The Java worker is compiled once, into a directory that TestMain removes.
var (
	javaOnce    sync.Once
	javaClasses string
	errJava     error
)

func javaCommand(t *testing.T) *exec.Cmd {
	var jars []string
	for _, jar := range strings.Fields(`grpc-api grpc-context grpc-core grpc-netty grpc-stub gson guava jctools-core
		netty-buffer netty-codec netty-codec-http netty-codec-http2 netty-codec-socks netty-common netty-handler
		netty-handler-proxy netty-resolver netty-transport perfmark-api protobuf`) {
		jars = append(jars, needFile(t, "/usr/share/java/"+jar+".jar"))
	}
	classPath := strings.Join(jars, ":")
	javaOnce.Do(func() { javaClasses, errJava = compileJava(classPath) })
	testkit.Check(t, errJava)
	return exec.Command("java", lightJIT, "-cp", javaClasses+":"+classPath, "Worker")
}

func compileJava(classPath string) (dir string, err error) {
	if dir, err = os.MkdirTemp("", "sluice-java-"); err != nil {
		return "", err
	}
	javac := exec.Command("javac", "-J"+lightJIT, "-cp", classPath, "-d", dir, "testdata/Worker.java")
	if out, err := javac.CombinedOutput(); err != nil {
		return dir, fmt.Errorf("javac: %w\n%s", err, out)
	}
	return dir, nil
}
