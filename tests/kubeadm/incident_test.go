//go:build long

package kubeadm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// The steps that lead up to the reverts of combinations_test.go.

const podSpec = `"containers": [{"name": "main", "image": "none"}]`

func versionEntry(name string, storage bool) string {
	return fmt.Sprintf(`{"name": %q, "served": true, "storage": %t, "schema": {"openAPIV3Schema": {"type": "object"}}}`,
		name, storage)
}

func (c incident) createNamespace(n combination) {
	c.do(http.MethodPost, "/api/v1/namespaces", fmt.Sprintf(`{"metadata": {"name": %q}}`, n.name))
}

func (c incident) createPassword(n combination, generation string) {
	c.do(http.MethodPost, n.core("/secrets"),
		fmt.Sprintf(`{"metadata": {"name": "password"}, "stringData": {"is": %q}}`, generation))
}

func (c incident) createWithOldKey(n combination) {
	c.do(http.MethodPost, definitionsPath, fmt.Sprintf(`{"metadata": {"name": "carts.%s"}, "spec": {"group": %[1]q,
		"scope": "Namespaced", "names": {"plural": "carts", "kind": "Cart"}, "versions": [%s]}}`,
		n.group(), versionEntry("v1beta1", true)))
	// An API server that is killed before it has established a definition never does so.
	c.do(http.MethodGet, "/apis/"+n.group()+"/v1beta1", "")
	c.createNamespace(n)
	if n.rotated {
		c.createPassword(n, "old")
		c.do(http.MethodPost, n.core("/podtemplates"),
			`{"metadata": {"name": "template"}, "template": {"spec": {`+podSpec+`}}}`)
	}
}

// createClaim also does the provisioner's part.
func (c incident) createClaim(n combination, generation string) {
	policy := map[bool]string{false: "Delete", true: "Retain"}[n.retained]
	c.do(http.MethodPost, "/api/v1/persistentvolumes", fmt.Sprintf(`{"metadata": {"name": %q,
		"annotations": {"pv.kubernetes.io/provisioned-by": "disk.example.com"}}, "spec": {"storageClassName": %[1]q,
		"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "persistentVolumeReclaimPolicy": %q,
		"csi": {"driver": "disk.example.com", "volumeHandle": %[1]q}}}`, n.name+"-"+generation, policy))
	c.do(http.MethodPost, n.core("/persistentvolumeclaims"), fmt.Sprintf(`{"metadata": {"name": "data"}, "spec": {
		"storageClassName": %q, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}`,
		n.name+"-"+generation))
}

func (c incident) awaitBound(n combination, generation string) {
	c.Helper()
	volume := n.name + "-" + generation
	c.await("/api/v1/persistentvolumes/"+volume, "a bound volume",
		func(r resource) bool { return r.Status.Phase == "Bound" })
	c.await(n.core("/persistentvolumeclaims/data"), "a claim of "+volume,
		func(r resource) bool { return r.Status.Phase == "Bound" && r.Spec.VolumeName == volume })
}

func (c incident) createTheRest(n combination) {
	if !n.rotated {
		c.createPassword(n, "old")
	}
	c.createClaim(n, "old")
	c.do(http.MethodPost, "/apis/apps/v1/namespaces/"+n.name+"/deployments", `{"metadata": {"name": "operator"},
		"spec": {"selector": {"matchLabels": {"a": "b"}},
		"template": {"metadata": {"labels": {"a": "b"}}, "spec": {`+podSpec+`}}}}`)
	cart := `{"apiVersion": "` + n.group() + `/v1beta1", "kind": "Cart",
		"metadata": {"name": "db", "finalizers": [%s]}}`
	c.do(http.MethodPost, n.carts("default", false), fmt.Sprintf(cart, ""))
	if n.aftermath != stuck {
		c.do(http.MethodPost, n.carts(n.name, false), fmt.Sprintf(cart, ""))
		return
	}
	c.do(http.MethodPost, n.carts(n.name, false), fmt.Sprintf(cart, `"example.com/database"`))
	c.do(http.MethodPost, n.core("/pods"), `{"metadata": {"name": "db"}, "spec": {"nodeName": "unreachable",
		"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}], `+podSpec+`}}`)
}

// reclaim does the provisioner's part once a volume's claim is gone.
func (c incident) reclaim(volume string) {
	path := "/api/v1/persistentvolumes/" + volume
	released := c.await(path, "a released volume", func(r resource) bool { return r.Status.Phase == "Released" })
	if released.Spec.PersistentVolumeReclaimPolicy == "Delete" {
		c.do(http.MethodDelete, path, "")
		c.awaitKeys(c.store, "/registry/persistentvolumes/"+volume, 0)
	}
}

func (c incident) awaitDeletion(n combination) {
	if n.aftermath != stuck {
		c.awaitKeys(c.store, "/registry/namespaces/"+n.name, 0)
		c.reclaim(n.name + "-old")
		return
	}
	deleting := func(r resource) bool { return r.Metadata.DeletionTimestamp != "" }
	c.await(n.core("/pods/db"), "a deletion timestamp", deleting) // Kubernetes deletes the rest when the pods are gone
	steps := strings.NewReplacer("shop", n.name, "pvc-1234", n.name+"-old").Replace(c.blocks["Save the volumes"])
	out := c.expect(0, steps, "^create +"+n.key("deployments"), "^blocks +"+n.key("pods")+"db: .*node",
		"^blocks +"+n.key(n.group()+"/carts")+"db: .*example.com/database")
	if !n.retained {
		c.wantRows(out, "^save +/registry/persistentvolumes/"+n.name+"-old: ")
	}
	c.expect(1, "sluice revert --endpoint 127.0.0.1:2379 --apply --namespace "+n.name, "still terminating")
	c.do(http.MethodDelete, n.core("/pods/db?gracePeriodSeconds=0"), "")
	for _, resource := range []string{"deployments", "persistentvolumeclaims", "podtemplates", "secrets"} {
		c.awaitKeys(c.store, n.key(resource), 0)
	}
	c.await(n.carts(n.name, false)+"/db", "a deletion timestamp", deleting)
	c.reclaim(n.name + "-old")
}

// recreate does the part of a GitOps tool.
func (c incident) recreate(n combination) {
	if n.aftermath != recreated && n.aftermath != deletedTwice {
		return
	}
	c.createNamespace(n)
	c.createPassword(n, "new")
	c.createClaim(n, "new")
	c.awaitBound(n, "new")
	if n.aftermath == deletedTwice {
		c.do(http.MethodDelete, n.core(""), "")
	}
}

// dropVersion migrates the live custom resources to v1, and removes v1beta1.
func (c incident) dropVersion(n combination) {
	if !n.dropped {
		return
	}
	setVersions := func(entries ...string) {
		c.do(http.MethodPatch, n.definition(), `{"spec": {"versions": [`+strings.Join(entries, ", ")+`]}}`)
	}
	setVersions(versionEntry("v1beta1", false), versionEntry("v1", true))
	for _, cart := range c.do(http.MethodGet, "/apis/"+n.group()+"/v1/carts", "").Items {
		namespace := cart.Metadata.Namespace
		eventually(c, func(ctx context.Context) error {
			touch := fmt.Sprintf(`{"metadata": {"labels": {"migrated": "%d"}}}`, time.Now().UnixNano())
			if _, err := c.try(ctx, http.MethodPatch, n.carts(namespace, true)+"/db", touch); err != nil {
				return err
			}
			got, err := c.store.Get(ctx, "/registry/"+n.group()+"/carts/"+namespace+"/db")
			if err == nil && !bytes.HasPrefix(got.Kvs[0].Value, []byte(`{"apiVersion":"`+n.group()+`/v1"`)) {
				return errors.New("the custom resource is still stored as v1beta1")
			}
			return err
		})
	}
	c.do(http.MethodPatch, n.definition()+"/status", `{"status": {"storedVersions": ["v1"]}}`)
	setVersions(versionEntry("v1", true))
}

// forceAway ends the deletions that are still under way.
func (c incident) forceAway(n combination) {
	switch n.aftermath {
	case stuck:
		c.do(http.MethodPut, n.core("/finalize"), fmt.Sprintf(`{"metadata": {"name": %q}, "spec": {}}`, n.name))
		c.awaitKeys(c.store, "/registry/namespaces/"+n.name, 0)
	case deletedTwice:
		c.awaitKeys(c.store, "/registry/namespaces/"+n.name, 0)
		c.reclaim(n.name + "-new")
	case gone, recreated:
	}
}
