//go:build long

package kubeadm

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
)

var (
	combinationCount = flag.Int("combinations", 6, "how many deleted namespaces to bring back; the first 6 are fixed")
	combinationSeed  = flag.Uint64("seed", 1, "the seed of the other combinations")
)

// aftermath is what became of a namespace after its deletion.
type aftermath string

const (
	gone         aftermath = "gone"
	stuck        aftermath = "stuck" // terminating, and then forced away
	recreated    aftermath = "recreated"
	deletedTwice aftermath = "deleted-twice"
)

// combination is one namespace. It has its own CustomResourceDefinition and volumes, so all share one API server.
type combination struct {
	name      string
	rotated   bool // its Secret and its PodTemplate have a key that is removed
	dropped   bool // its custom resource has a version that is dropped
	retained  bool
	aftermath aftermath
}

func combinations() []combination {
	all := []combination{
		{rotated: true, retained: true, aftermath: gone}, {dropped: true, retained: true, aftermath: gone},
		{aftermath: stuck}, {retained: true, aftermath: recreated}, {retained: true, aftermath: deletedTwice},
		{retained: true, aftermath: gone},
	}
	random := rand.New(rand.NewPCG(*combinationSeed, 0))
	seen := map[combination]bool{}
	for _, n := range all {
		seen[n] = true
	}
	const distinct = 32
	for len(all) < min(*combinationCount, distinct) {
		n := combination{
			rotated: random.IntN(3) == 0, dropped: random.IntN(3) == 0, retained: random.IntN(3) > 0,
			aftermath: []aftermath{gone, stuck, recreated, deletedTwice}[random.IntN(4)],
		}
		if !seen[n] {
			seen[n], all = true, append(all, n)
		}
	}
	for i := range all {
		all[i].name = fmt.Sprintf("ns%02d", i)
	}
	return all
}

func (n combination) core(resource string) string { return "/api/v1/namespaces/" + n.name + resource }

func (n combination) key(resource string) string { return "/registry/" + resource + "/" + n.name + "/" }

func (n combination) group() string { return n.name + ".example.com" }

func (n combination) definition() string { return definitionsPath + "/carts." + n.group() }

// carts is the path of the custom resources in a namespace, in the version that is served at the end if late is set.
func (n combination) carts(namespace string, late bool) string {
	version := "v1beta1"
	if late && n.dropped {
		version = "v1"
	}
	return fmt.Sprintf("/apis/%s/%s/namespaces/%s/carts", n.group(), version, namespace)
}

// encryptionWith encrypts Secrets, and also PodTemplates, of which no live one shows the key in use.
func encryptionWith(names ...string) string {
	var keys []string
	for _, name := range names {
		keys = append(keys, fmt.Sprintf("{name: key%s, secret: %[1]sDEyMzQ1Njc4OWFiY2RlZg==}", name))
	}
	return "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources: [" +
		"{resources: [secrets, podtemplates], providers: [{aesgcm: {keys: [" + strings.Join(keys, ", ") + "]}}]}]"
}

// incident has the state that the steps of the test share.
type incident struct {
	controlPlane
	store  *clientv3.Client
	blocks page
	before int64 // a revision before the first deletion
}

// After any revert, every resource can be listed, a restarted API server becomes ready, and the output has named the
// data that stayed behind.
func TestRevertsLeaveTheAPIServerWorkingAndNameWhatStaysBehind(t *testing.T) {
	c := incident{blocks: readPage(t, "undo.md"), controlPlane: startWithControllers(t, encryptionWith("1"),
		"--controllers=namespace,persistentvolume-binder,pvc-protection,pv-protection",
		"--pvclaimbinder-sync-period=1s")}
	c.store = testkit.Connect(t, c.member)
	all := combinations()
	each := func(step func(combination)) {
		for _, n := range all {
			step(n)
		}
	}
	c.do(http.MethodPost, "/api/v1/namespaces/default/secrets", `{"metadata": {"name": "bystander"}}`)
	each(c.createWithOldKey)
	c.restart("2", "1")
	check(t, c.controllers.Spawn())
	t.Cleanup(c.controllers.Kill)
	each(c.createTheRest)
	each(func(n combination) { c.awaitBound(n, "old") })
	c.before = c.awaitKeys(c.store, "/none", 0)

	each(func(n combination) { c.do(http.MethodDelete, n.core(""), "") })
	each(c.awaitDeletion)
	each(c.recreate)
	each(c.dropVersion)
	each(c.forceAway)
	c.do(http.MethodPatch, "/api/v1/namespaces/default/secrets/bystander", `{"stringData": {"rewritten": "yes"}}`)
	c.controllers.Kill()
	c.restart("2")
	check(t, c.controllers.Spawn())

	c.awaitArchived(c.awaitKeys(c.store, "/none", 0))
	each(c.revertKeys)
	each(c.revertNamespace)
	each(c.finish)
	if t.Failed() {
		t.FailNow()
	}
	c.listEverything()
	c.insistAndTakeBack(all[0])
	c.controllers.Kill()
	c.restart("2")
	c.listEverything()
}

func (c incident) restart(keys ...string) {
	c.api.Kill()
	check(c, os.WriteFile(c.encryption, []byte(encryptionWith(keys...)), 0o600))
	runAPIServer(c.T, c.api)
}

// listEverything lists each resource that the API server offers.
func (c incident) listEverything() {
	var discovery struct {
		Groups []struct {
			Versions []struct{ GroupVersion string }
		}
		Resources []struct {
			Name  string
			Verbs []string
		}
	}
	get := func(path string) {
		eventually(c, func(ctx context.Context) error {
			response, err := request(ctx, c.api.Client, http.MethodGet, c.api.URL+path, "")
			if err != nil {
				return err
			}
			defer func() { _ = response.Body.Close() }()
			discovery.Resources = nil
			return json.NewDecoder(response.Body).Decode(&discovery)
		})
	}
	get("/apis")
	paths := []string{"/api/v1"}
	for _, group := range discovery.Groups {
		for _, version := range group.Versions {
			paths = append(paths, "/apis/"+version.GroupVersion)
		}
	}
	listed := 0
	for _, path := range paths {
		get(path)
		for _, r := range discovery.Resources {
			// Listing component statuses would probe the usual ports of other programs.
			if slices.Contains(r.Verbs, "list") && r.Name != "componentstatuses" {
				get(path + "/" + r.Name)
				listed++
			}
		}
	}
	c.Logf("listed %d resources", listed)
	if listed < 50 {
		c.Errorf("discovery has only %d resources", listed)
	}
}

// revertKeys tries to write the unreadable objects by prefix and by key.
func (c incident) revertKeys(n combination) {
	revert := fmt.Sprintf("sluice revert --endpoint 127.0.0.1:2379 --to-revision %d --apply ", c.before)
	if n.rotated {
		c.expect(3, revert+"--prefix "+n.key("secrets"), "^lost .*password: .*key1, but the live objects .*key2")
		c.expect(3, revert+"--prefix "+n.key("podtemplates"), "^lost .*key1, an API server has started since")
	}
	if n.dropped {
		c.expect(3, revert+"--prefix "+n.key(n.group()+"/carts"), "^lost .*stored as v1beta1")
		c.expect(3, revert+"--exact-key /registry/apiextensions.k8s.io/customresourcedefinitions/carts."+n.group(),
			"^lost .*lacks version v1,")
	}
}

func (c incident) apply(n combination) string {
	return strings.ReplaceAll(c.blocks["Apply"], "shop", n.name)
}

func (c incident) revertNamespace(n combination) {
	c.Logf("%+v", n)
	code, rows := 0, []string{"^That namespace was created at 2"}
	lost := func(row string) { code, rows = 3, append(rows, "^lost +"+row) }
	switch n.aftermath {
	case recreated:
		lost(n.key("persistentvolumeclaims") + "data: .*volume " + n.name + "-old")
		rows = append(rows, "^keep +"+n.key("secrets")+"password: .*differ")
	case deletedTwice:
		rows = append(rows, "^check +/registry/namespaces/"+n.name+": .*--to-revision")
	case stuck:
		lost(n.key(n.group()+"/carts") + "db: .*finalizer example.com/database")
		lost(n.key("deployments") + "operator: it is held back")
	case gone:
	}
	if n.rotated && n.aftermath != deletedTwice {
		lost(n.key("podtemplates") + "template: .*key1")
	}
	if n.rotated && (n.aftermath == gone || n.aftermath == stuck) {
		lost(n.key("secrets") + "password: .*key1")
	}
	if n.dropped && (n.aftermath == gone || n.aftermath == recreated) {
		lost(n.key(n.group()+"/carts") + "db: .*v1beta1")
	}
	if !n.retained && (n.aftermath == gone || n.aftermath == deletedTwice) {
		lost("/registry/persistentvolumes/" + n.name + "-.*: the volume was deleted")
	}
	out := c.expect(code, c.apply(n), rows...)
	for _, path := range []string{"/api/v1/secrets", "/api/v1/podtemplates", n.carts(n.name, true)} {
		if !c.Failed() { // after a failure, an unreadable object would only cause a long wait
			c.do(http.MethodGet, path, "")
		}
	}

	claim := c.do(http.MethodGet, n.core("/persistentvolumeclaims/data"), "")
	for _, volume := range c.do(http.MethodGet, "/api/v1/persistentvolumes", "").Items {
		if reference := volume.Spec.ClaimRef; reference.Namespace == n.name && reference.UID != claim.Metadata.UID {
			c.wantRows(out, "^(check|lost) .*"+volume.Metadata.Name)
		}
	}
	if n.aftermath == recreated {
		c.bringBackTheFirst(n, regexp.MustCompile(`Going back to revision (\d+)`).FindStringSubmatch(out)[1])
	}
}

// bringBackTheFirst follows the page's steps for a namespace that a tool has created again.
func (c incident) bringBackTheFirst(n combination, revision string) {
	out, code := c.follow(c.blocks["If the namespace was created again"], "shop", n.name, "4711", revision)
	if (code == 0) != (n.retained && !n.rotated && !n.dropped) {
		c.Errorf("%+v: the steps ended with status %d", n, code)
	}
	c.wantRows(out, "^(check|save) .*/"+n.name+"-new: ")
}

// finish does what the output has asked for, and checks that the data is back.
func (c incident) finish(n combination) {
	if c.Failed() || n.aftermath == deletedTwice {
		return
	}
	if n.aftermath == stuck {
		c.awaitKeys(c.store, n.key("deployments"), 0)
		c.do(http.MethodPatch, n.carts(n.name, true)+"/db", `{"metadata": {"finalizers": null}}`)
		c.awaitKeys(c.store, n.key(n.group()+"/carts"), 0)
		if _, code := c.follow(c.apply(n)); (code == 0) != (!n.rotated && !n.dropped) {
			c.Errorf("%+v: the second revert ended with status %d", n, code)
		}
	}
	c.do(http.MethodGet, "/apis/apps/v1/namespaces/"+n.name+"/deployments/operator", "")
	if n.retained || n.aftermath == stuck {
		c.awaitBound(n, "old")
	}
	if !n.rotated {
		c.await(n.core("/secrets/password"), "the old password",
			func(r resource) bool { return r.Data["is"] == "b2xk" })
	}
	if !n.dropped {
		c.do(http.MethodGet, n.carts(n.name, true)+"/db", "")
	}
}

// insistAndTakeBack shows that the refused objects do break their resource, and that the page's steps repair it.
func (c incident) insistAndTakeBack(rotated combination) {
	out := c.expect(0, strings.Replace(c.apply(rotated), "--apply", "--apply --allow-unreadable", 1),
		"^create +"+rotated.key("secrets"), "^check .*key1")
	_, err := c.try(testkit.Within(c, waitTimeout), http.MethodGet, rotated.core("/secrets/password"), "")
	if err == nil {
		c.Error("the API server can read a Secret whose key is gone")
	}
	c.takeBack(c.blocks, out)
}
