//go:build integration || long

package conformance

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"testing"
)

var kubeCompression = flag.Bool("kube-compression", false,
	"with -kube, compress the stored objects; SLUICE_KUBE_APISERVER must name version 1.38 or later")

const compressEverything = `apiVersion: apiserver.config.k8s.io/v1alpha1
kind: StorageCompressionConfiguration
compressionResources: [{resources: ["*.*"], algorithm: Deflate, minSize: "64"}]
`

// compressionFlags returns the API server's flags for -kube-compression.
func compressionFlags(t *testing.T) []string {
	if !*kubeCompression {
		return nil
	}
	file := filepath.Join(t.TempDir(), "compression.yaml")
	noError(t, os.WriteFile(file, []byte(compressEverything), 0o600))
	return []string{"--storage-compression-config=" + file, "--min-compatibility-version=1.38"}
}

// encoding checks that the later steps run on objects of the intended encoding.
func (r *kubeRun) encoding(t *testing.T) {
	kvs := r.store.get(t, "/registry/pods/load/pod0").Kvs
	if len(kvs) != 1 || bytes.HasPrefix(kvs[0].Value, []byte("\x00k8s")) != *kubeCompression {
		t.Errorf("with -kube-compression=%t, a pod is stored as %v", *kubeCompression, kvs)
	}
}
