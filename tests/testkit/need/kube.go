package need

import (
	"sync"

	"sluice/bench/programs"
)

// kubeVersion is the version that the programs of Kubernetes report.
const kubeVersion = "1.37.2"

var kube = sync.OnceValues(programs.Foreign{
	Env: "SLUICE_KUBE_APISERVER", Name: "kube-apiserver", Folder: "sluice-kube", Version: kubeVersion,
	Module: "kube", Package: "k8s.io/kubernetes/cmd/kube-apiserver",
	LDFlags: "-s -w -X k8s.io/component-base/version.gitVersion=v" + kubeVersion,
}.Path)

// KubeAPIServer returns the program kube-apiserver, building it from the module in tests/tools/kube into the user's
// cache folder the first time, which takes minutes. An environment variable SLUICE_KUBE_APISERVER names a
// program to take instead.
func KubeAPIServer() (string, error) { return kube() }
