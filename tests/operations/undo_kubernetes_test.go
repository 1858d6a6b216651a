//go:build long

package operations

import (
	"fmt"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
)

// The keys and values in this file imitate an API server. tests/kubeadm has a real one.

const withKey1, withKey2 = "k8s:enc:aescbc:v1:key1:x", "k8s:enc:aescbc:v1:key2:x"

func TestRevertByKeyLeavesOutObjectsWhoseKeyIsGone(t *testing.T) {
	onSluiceAndEtcd(t, nil, func(u undoTest) {
		for _, prefix := range []string{"/registry/", "/clusters/a/"} {
			u.put(prefix+"namespaces/kube-system", "k8s\x00")
			u.put(prefix+"configmaps/shop/a", `{"apiVersion":"v1"}`)
			target := u.put(prefix+"secrets/shop/a", withKey1)
			backup := saveSnapshot(u.T, u.client)
			u.put(prefix+"secrets/other/a", withKey2)
			for _, past := range []string{"--to-revision=" + target, "--from=" + backup} {
				want := u.state()
				u.deletePrefix(prefix + "configmaps/shop/")
				u.deletePrefix(prefix + "secrets/shop/")
				args := []string{"--prefix=" + prefix + "secrets/shop/", past}
				args = append(args, "--exact-key="+prefix+"configmaps/shop/a")
				u.wantText(u.run(0, "revert", args...), "lost "+prefix+"secrets/shop/a: it is encrypted")
				args = append(args, "--apply")
				u.wantText(u.run(3, "revert", append(args, "-o=json")...), `"outcome":"unreadable"`)
				if _, written := u.state()[prefix+"secrets/shop/a"]; written {
					u.Errorf("%s: the Secret was written", prefix)
				}
				u.run(0, "revert", append(args, "--allow-unreadable")...)
				u.wantState(want)
			}
		}

		// Without an API server's keys beside them, such values are ordinary data.
		target := u.put("/app/secrets/a/a", withKey1)
		u.put("/app/secrets/a/a", withKey2)
		u.run(0, "revert", "--prefix=/app/", "--to-revision", target, "--apply")
	})
}

func TestAUserOfOneNamespacesKeysCanRevertThem(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t, "--bcrypt-cost=4")
	enableAuth(t, d)
	u := undoTest{t, d, connect(t, "root", d)}
	const prefix = "/registry/secrets/shop/"
	check(t, errOf(u.client.RoleAdd(bounded(t), "shop")))
	check(t, errOf(u.client.RoleGrantPermission(bounded(t), "shop", prefix, clientv3.GetPrefixRangeEnd(prefix),
		clientv3.PermissionType(clientv3.PermReadWrite))))
	check(t, errOf(u.client.UserGrantRole(bounded(t), "app", "shop")))
	target := u.put(prefix+"a", withKey1)
	args := []string{"--prefix", prefix, "--to-revision", target, "--apply", "--user=app:" + password}
	u.deletePrefix(prefix)
	u.wantText(u.run(0, "revert", args...), "check /registry/: the user may not read it", "Reverted 1 of 1")
	u.put(prefix+"a", withKey2)
	u.run(3, "revert", args...)
	u.wantState(map[string]string{prefix + "a": withKey2})
}

func TestRevertNamesTheDeletionBeforeTheNamespaceWasCreated(t *testing.T) {
	u, from := withArchive(t)
	const key, value = "/registry/namespaces/shop", `{"metadata":{"uid":%q,"creationTimestamp":"2020-01-01T00:00:00Z"}}`
	first := u.put(key, fmt.Sprintf(value, "first"))
	u.deletePrefix(key)
	u.put(key, fmt.Sprintf(value, "second"))
	u.awaitArchived(from, u.deletePrefix(key))
	for _, args := range [][]string{{"--namespace=shop"}, {"--namespace=shop", from}} {
		u.wantText(u.run(0, "revert", args...), "was created at 2020-01-01T00:00:00Z", "give --to-revision "+first+"\n")
	}
}

func TestATerminatingNamespacesVolumesAreNamedWithoutItsPast(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t)
	u := undoTest{t, d, connect(t, "", d)}
	u.put("/registry/namespaces/shop", `{"metadata":{"uid":"1","deletionTimestamp":"2030-01-01T00:00:00Z"}}`)
	u.put("/registry/example.com/carts/shop/a", `{"metadata":{"uid":"2","finalizers":["example.com/db"]}}`)
	u.compact(u.put("/registry/persistentvolumes/data", `{"metadata":{"uid":"3"},"spec":{`+
		`"persistentVolumeReclaimPolicy":"Delete","claimRef":{"namespace":"shop","name":"data","uid":"4"}}}`))
	u.wantText(u.run(1, "revert", "--namespace=shop"), "save /registry/persistentvolumes/data: ",
		"blocks /registry/example.com/carts/shop/a: it waits for the finalizer example.com/db", "use --from")
}

func TestRevertDoubtsAnUnknownEncodingOnlyUnderAnAPIServersPrefix(t *testing.T) {
	onSluiceAndEtcd(t, []string{"--max-txn-ops=2"}, func(u undoTest) {
		for _, prefix := range []string{"/registry/", "/clusters/a/"} {
			target := u.put(prefix+"pods/shop/a", "an encoding of the future")
			args := []string{"--prefix=" + prefix + "pods/", "--to-revision=" + target, "--apply"}
			u.deletePrefix(prefix)
			u.run(0, "revert", args...)
			u.deletePrefix(prefix)
			u.put(prefix+"namespaces/kube-system", "k8s\x00")
			u.wantText(u.run(3, "revert", args...), "its encoding is unknown")
			u.run(0, "revert", append(args, "--allow-unreadable")...)
		}
	})
}
