//go:build integration || long

package outside

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

const (
	etcdTests = "go.etcd.io/etcd/tests/v3"
	// etcdRoot provides etcd.conf.yml.sample, which is the same in 3.7.
	etcdRoot  = "go.etcd.io/etcd/v3@v3.6.8"
	apiserver = "k8s.io/apiserver/pkg/"
)

// suite is a package of tests, and the way to run it.
type suite struct {
	name, module, pkg, tags string

	older func(*testing.T) string // provides etcd 3.6; nil if the tests must not find it

	only string // regular expression for the tests that belong to the suite; empty for all
	omit string // regular expression for the subtests that do not
}

// mixedTests are the common tests that have cases with etcd 3.6.
const mixedTests = `^Test(KV(Put|Get|GetStream|Delete)|LeaseGrant\w+|Member(Add|List|Remove)|RoleAdd_Simple|Status|` +
	`Txn(Succ|Fail)|User(Add_\w+|ChangePassword|Delete|List)|VerifyHashKVAfter\w+|WaitLeader|Watch)$`

var suites = []suite{
	{name: "e2e", module: "etcd", pkg: etcdTests + "/e2e", tags: "e2e", older: usualOlder},
	{name: "common", module: "etcd", pkg: etcdTests + "/common", tags: "e2e"},
	{
		name: "mixed", module: "etcd", pkg: etcdTests + "/common", tags: "e2e", older: usualOlder,
		only: mixedTests, omit: `(NoTLS|PeerTLS_and_ClientTLS|PeerAutoTLS_and_ClientAutoTLS)`,
	},
	{name: "proxy", module: "etcd", pkg: etcdTests + "/e2e", tags: "e2e,cluster_proxy", older: usualOlder},
	{
		name: "robust", module: "etcd", pkg: "./robustness", older: patchedOlder,
		only: `^Test(Exploratory|Mixed|Regression)/`,
	},
	{name: "kubernetes/cacher", module: "kubernetes", pkg: apiserver + "storage/cacher"},
	{name: "kubernetes/etcd3", module: "kubernetes", pkg: apiserver + "storage/etcd3"},
	{name: "kubernetes/factory", module: "kubernetes", pkg: apiserver + "storage/storagebackend/factory"},
	{name: "kubernetes/registry", module: "kubernetes", pkg: apiserver + "registry/generic/registry"},
}

// predecessors has the tests that depend on global state, each with an earlier test of its package that sets it.
var predecessors = map[string]string{
	"kubernetes/cacher/TestWatchListIsSynchronisedWhenNoEventsFromStoreReceived": "TestInitialEventsEndBookmark",
}

// builtSuite is a suite that is ready to run.
type builtSuite struct {
	suite
	binary, server string
	links          map[string]string // files that the tests expect in a checkout of etcd, and their real paths
}

// quickBuild has the flags for code that shares few packages with other builds. It compiles faster without inlining.
var quickBuild = []string{"-gcflags=all=-l -dwarf=false", "-gcflags=std="}

func cachePath(t *testing.T, name string) string {
	cache, err := os.UserCacheDir()
	testkit.Check(t, err)
	return filepath.Join(cache, "sluice-outside", name)
}

// build compiles the suite into the user's cache directory, and provides the programs and files that it needs.
func (s suite) build(t *testing.T) *builtSuite {
	b := &builtSuite{suite: s, server: testkit.Sluice(t)}
	b.binary = cachePath(t, strings.ReplaceAll(s.name, "/", "-")+".test")
	args := []string{"test", "-c", "-o", b.binary, "-vet=off", "-ldflags=-s", "-tags=grpcnotrace," + s.tags}
	if s.module == "etcd" {
		b.links = etcdFiles(t, b.server)
	} else {
		args = append(args, quickBuild...)
	}
	if s.older != nil {
		b.links["bin/etcd-last-release"] = s.older(t)
	}
	if s.name == "robust" {
		args = append(args, "-overlay="+robustnessOverlay(t))
		goCommand(t, s.module, "test", "./history") // go test ./... does not reach this module
	}
	goCommand(t, s.module, append(args, s.pkg)...)
	return b
}

func etcdFiles(t *testing.T, server string) map[string]string {
	oracle := need.Oracle(t)
	return map[string]string{
		"bin/etcd": server, "bin/etcdctl": oracle.Etcdctl, "bin/etcdutl": oracle.Etcdutl,
		"tests/fixtures":       filepath.Join(moduleDir(t, etcdTests), "fixtures"),
		"etcd.conf.yml.sample": filepath.Join(moduleDir(t, etcdRoot), "etcd.conf.yml.sample"),
	}
}

// usualOlder returns the etcd 3.6 of the project's other tests.
func usualOlder(t *testing.T) string { return need.Older(t, "3.6").Etcd }

// patchedOlder builds a later release of etcd 3.6. Its go.mod says why.
func patchedOlder(t *testing.T) string {
	path := cachePath(t, "etcd-3.6")
	args := append([]string{"build", "-o", path, "-ldflags=-s"}, quickBuild...)
	goCommand(t, "etcd3.6", append(args, "tool")...)
	return path
}

// robustnessOverlay returns the file for -overlay that adds etcd's main_test.go to the package etcd/robustness.
func robustnessOverlay(t *testing.T) string {
	text, err := json.Marshal(struct{ Replace map[string]string }{map[string]string{
		filepath.Join("robustness", "upstream_test.go"): filepath.Join(moduleDir(t, etcdTests), "robustness", "main_test.go"),
	}})
	testkit.Check(t, err)
	path := filepath.Join(t.TempDir(), "overlay.json")
	testkit.Check(t, os.WriteFile(path, text, 0o600))
	return path
}

// moduleDir downloads a module if necessary, and returns its directory.
func moduleDir(t *testing.T, module string) string {
	var info struct{ Dir string }
	testkit.Check(t, json.Unmarshal(goCommand(t, "etcd", "mod", "download", "-json", module), &info))
	return info.Dir
}

func goCommand(t *testing.T, dir string, args ...string) []byte {
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return out
}

// list asks the test binary for its tests, so that a test that never starts cannot go unnoticed.
func (s *builtSuite) list(t *testing.T) (tests []string) {
	flags := []string{"-test.list=^Test"}
	if s.name == "robust" {
		flags = []string{"-list-scenarios", "-test.skip=^TestRobustness"} // etcd's own two need failpoints
	}
	output, err := s.execute(t.Context(), timeout, flags, nil)
	only := regexp.MustCompile(s.only)
	for _, name := range regexp.MustCompile(`(?m)^Test\S*$`).FindAllString(output, -1) {
		if only.MatchString(name) {
			tests = append(tests, s.name+"/"+name)
		}
	}
	if err != nil || len(tests) == 0 {
		t.Fatalf("list the tests of %s: found %d: %v\n%s", s.name, len(tests), err, output)
	}
	slices.Sort(tests)
	return tests
}

// flags make the test binary run one test.
func (s *builtSuite) flags(test string) []string {
	name := regexp.QuoteMeta(strings.TrimPrefix(test, s.name+"/"))
	if predecessor, ok := predecessors[test]; ok {
		name = "(" + predecessor + "|" + name + ")"
	}
	flags := []string{"-test.v", "-test.run=^" + strings.ReplaceAll(name, "/", "$/^") + "$"}
	if s.omit != "" {
		var patterns []string
		for depth := 1; depth <= 4; depth++ {
			patterns = append(patterns, strings.Repeat("/", depth)+"^"+s.omit+"$")
		}
		flags = append(flags, "-test.skip="+strings.Join(patterns, "|"))
	}
	return flags
}
