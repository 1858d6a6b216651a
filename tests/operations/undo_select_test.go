//go:build long

package operations

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

func TestRevertTakesSeveralPrefixesAndKeys(t *testing.T) {
	onSluiceAndEtcd(t, nil, func(u undoTest) {
		all := []string{"/a/1", "/a/2", "/b", "/b-eu", "/c/1", "/d"}
		for _, key := range all {
			u.put(key, "old")
		}
		target, backup := u.do(), saveSnapshot(u.T, u.client)
		for _, past := range []string{"--to-revision=" + target, "--from=" + backup} {
			for _, key := range append(all, "/a/3", "/bb") {
				u.put(key, "new")
			}
			u.wantText(u.run(0, "revert", "--exact-key=/d", "--prefix=/a/", "--exact-key=/a/1", "--exact-key=/b",
				past, "--apply"), "Reverted 5 of 5")
			u.wantState(map[string]string{
				"/a/1": "old", "/a/2": "old", "/b": "old", "/b-eu": "new", "/bb": "new", "/c/1": "new", "/d": "old",
			})
		}
	})
}

func TestOnlyDeletedNeverUpdatesOrDeletes(t *testing.T) {
	onSluiceAndEtcd(t, nil, func(u undoTest) {
		u.put("/a/deleted", "old")
		target := u.put("/a/edited", "old")
		deleted := u.deletePrefix("/a/deleted")
		u.put("/a/edited", "new")
		u.put("/a/created", "new")
		want := "REVISION CHANGE KEY VALUE\n" + deleted + " delete /a/deleted -\nNo further"
		u.wantText(u.run(0, "history", "--prefix=/a/", "--only-deleted"), want)
		args := []string{"--prefix=/a/", "--to-revision", target, "--only-deleted", "--apply"}
		u.wantText(u.run(0, "revert", args...), "Reverted 1 of 1")
		u.wantState(map[string]string{"/a/deleted": "old", "/a/edited": "new", "/a/created": "new"})
		u.wantText(u.run(0, "revert", args...), "Nothing to do")
	})
}

func TestUnchangedSinceWorksAfterACompaction(t *testing.T) {
	onSluiceAndEtcd(t, nil, func(u undoTest) {
		u.fill("/a/", 4, 4, "old")
		backup := saveSnapshot(u.T, u.client)
		u.deletePrefix("/a/0000")
		preview := u.put("/a/0001", "mistake")
		u.put("/a/0002", "later")
		u.put("/a/created", "later")
		compacted := u.put("/b", "later")
		u.compact(compacted)
		u.deletePrefix("/a/0003")
		u.wantText(u.run(3, "revert", "--prefix=/a/", "--from", backup, "--unchanged-since", preview, "--apply"),
			"Left /a/0002: it changed", "Left /a/0003: it changed", "Left /a/created: it changed",
			"are compacted, so a key that was deleted in them is created too")
		u.wantState(map[string]string{
			"/a/0000": "old", "/a/0001": "old", "/a/0002": "later", "/a/created": "later", "/b": "later",
		})
	})
}

func TestUnchangedSinceLeavesAKeyThatWasCreatedAndDeletedAgain(t *testing.T) {
	onSluiceAndEtcd(t, nil, func(u undoTest) {
		target := u.fill("/a/", 2, 2, "old")
		preview := u.deletePrefix("/a/")
		u.put("/a/0001", "later")
		u.deletePrefix("/a/0001")
		u.wantText(u.run(3, "revert", "--prefix=/a/", "--to-revision", target, "--unchanged-since", preview, "--apply"),
			"Left /a/0001: it changed meanwhile")
		u.wantState(map[string]string{"/a/0000": "old"})
	})
}

// The keys and values imitate an API server with --etcd-prefix=/k8s. tests/kubeadm has a real one.
func TestNamespaceReturnsFromLiveHistory(t *testing.T) {
	onSluiceAndEtcd(t, nil, func(u undoTest) {
		const namespace, active = "/k8s/namespaces/shop", `{"metadata":{"uid":"1"}}`
		revert := func(code int, args ...string) string {
			u.Helper()
			return u.run(code, "revert", append(args, "--namespace=shop", "--etcd-prefix=/k8s", "--apply")...)
		}
		u.wantText(revert(1), "does not have the start of a deletion of namespace shop")
		u.put(namespace, active)
		u.wantText(revert(1), "namespace shop exists")

		var want map[string]string
		for _, generation := range []string{"first", "second"} { // the last deletion counts
			u.put("/k8s/configmaps/shop-eu/a", active)
			target := u.put("/k8s/configmaps/shop/"+generation, active)
			want = u.state()
			began := u.put(namespace, `{"metadata":{"uid":"1","deletionTimestamp":"2030-01-01T00:00:00Z"}}`)
			u.deletePrefix("/k8s/configmaps/shop")
			u.wantText(u.run(0, "revert", "--namespace=shop", "--etcd-prefix=/k8s"), "still terminating",
				"create /k8s/configmaps/shop/"+generation)
			before := u.state()
			u.wantText(revert(1), "still terminating")
			u.wantState(before)
			u.put(namespace, `{"metadata":{"uid":"1","deletionTimestamp":"2030-01-01T00:00:00Z"},"status":{}}`)
			u.deletePrefix(namespace)
			u.wantText(revert(1, "--to-revision", began), "already terminating then")
			u.wantText(revert(0), fmt.Sprintf("Going back to revision %s.", target), "create "+namespace)
			maps.DeleteFunc(want, func(key, _ string) bool { return strings.Contains(key, "shop-eu") })
			u.wantState(want)
			u.wantText(revert(0), "Nothing to do")
		}

		target := u.put("/k8s/pods/shop/a", "k8s:enc:aescbc:v1:key:1")
		u.put(namespace, "k8s:enc:aescbc:v1:key:2")
		u.deletePrefix("/k8s/")
		u.wantText(revert(1), "namespace shop is encrypted")
		u.wantText(revert(3, "--to-revision", target), "lost /k8s/pods/shop/a: it is encrypted", "1 lost")
		u.wantState(want)

		u.deletePrefix("/k8s/")
		u.compact(u.put("/other", "v"))
		u.wantText(revert(1), "use --from with the archive")
	})
}
