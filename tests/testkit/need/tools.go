package need

import (
	"errors"
	"regexp"
	"sync"

	"sluice/bench/programs"
)

var h2spec = sync.OnceValues(programs.Foreign{
	Env: "SLUICE_H2SPEC", Name: "h2spec", Folder: "sluice-h2spec", Version: "2.2.1",
	Module: "h2spec", Package: "github.com/summerwind/h2spec/cmd/h2spec",
}.Path)

// unavailable reports whether a program could not be provided for lack of its source, and not because its build is
// broken.
func unavailable(err error) bool {
	return errors.Is(err, errNoHistory) || errors.Is(err, errNotInstalled) || offline.MatchString(err.Error())
}

// errNoHistory means that the source is a tarball or a shallow clone.
var errNoHistory = errors.New("the git history lacks this commit")

// errNotInstalled means that a program that cannot be built is missing.
var errNotInstalled = errors.New("it is not installed")

// offline matches what the go command prints when it cannot reach a module proxy.
var offline = regexp.MustCompile(`dial tcp|proxyconnect|module lookup disabled|TLS handshake timeout`)

var buildKubeadm = sync.OnceValues(programs.Foreign{
	Env: "SLUICE_KUBEADM", Name: "kubeadm", Folder: "sluice-kube", Version: kubeVersion,
	Module: "kube", Package: "k8s.io/kubernetes/cmd/kubeadm", Unoptimized: true,
	LDFlags: "-s -w -X k8s.io/component-base/version.gitVersion=v" + kubeVersion,
}.Path)
