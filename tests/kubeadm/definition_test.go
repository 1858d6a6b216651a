//go:build long

package kubeadm

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const definitionsPath = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

// createCartsThatOwnEachOther makes a chain that ends with a ConfigMap, and a cycle. It returns their UIDs by path.
func (c controlPlane) createCartsThatOwnEachOther() map[string]string {
	const carts, config = "/apis/example.com/v1/namespaces/shop-eu/carts", "/api/v1/namespaces/shop-eu/configmaps"
	uids := map[string]string{}
	ownedBy := func(name string) string {
		if name == "" {
			return `"ownerReferences": []`
		}
		return fmt.Sprintf(
			`"ownerReferences": [{"apiVersion": "example.com/v1", "kind": "Cart", "name": %q, "uid": %q}]`,
			name, uids[carts+"/"+name])
	}
	for _, cart := range [][2]string{{"top", ""}, {"middle", "top"}, {"bottom", "middle"}, {"a", ""}, {"b", "a"}} {
		uids[carts+"/"+cart[0]] = c.do(http.MethodPost, carts, fmt.Sprintf(
			`{"apiVersion": "example.com/v1", "kind": "Cart", "metadata": {"name": %q, %s}}`, cart[0], ownedBy(cart[1]),
		)).Metadata.UID
	}
	c.do(http.MethodPatch, carts+"/a", `{"metadata": {`+ownedBy("b")+`}}`)
	for _, name := range []string{"bottom", "b"} {
		uids[config+"/of-"+name] = c.do(http.MethodPost, config,
			fmt.Sprintf(`{"metadata": {"name": "of-%s", %s}}`, name, ownedBy(name))).Metadata.UID
	}
	return uids
}

func (c controlPlane) bringBackADefinition(blocks page, store *clientv3.Client) {
	uids := c.createCartsThatOwnEachOther()
	c.awaitJobControllerAndCollector()
	want := c.contents()
	c.do(http.MethodDelete, definitionsPath+"/carts.example.com", "")
	for _, prefix := range []string{
		"configmaps/shop-eu/of-", "statefulsets/shop/", "secrets/shop/", "persistentvolumeclaims/shop/data-",
	} {
		c.awaitKeys(store, "/registry/"+prefix, 0)
	}
	c.awaitArchived(c.awaitKeys(store, "/registry/apiextensions.k8s.io/", 0))

	c.controllers.Kill()
	steps := blocks["Bring back the definition and its objects"]
	preview, _, _ := strings.Cut(steps, " --apply")
	history, _ := c.follow(blocks["Find the revision"])
	var target string
	updates := regexp.MustCompile(`(?m)^(\d+) .* update `).FindAllStringSubmatch(history, -1)
	for _, row := range slices.Backward(updates) {
		revision, err := strconv.Atoi(row[1])
		check(c, err)
		target = fmt.Sprint(revision - 1)
		if out, _ := c.follow(preview, "4711", target); !strings.Contains(out, "already being deleted") {
			break
		}
	}
	if _, code := c.follow(steps, "4711", target); code != 0 {
		c.Fatalf("the steps for a definition ended with status %d", code)
	}
	check(c, c.controllers.Spawn())

	c.awaitWorkloads()
	c.awaitJobControllerAndCollector()
	if got := c.contents(); !maps.Equal(got, want) {
		c.Errorf("the namespace has\n%v\nwant\n%v", got, want)
	}
	for path, uid := range uids {
		if got := c.do(http.MethodGet, path, "").Metadata.UID; got != uid {
			c.Errorf("%s has the UID %s, want %s", path, got, uid)
		}
	}
}
