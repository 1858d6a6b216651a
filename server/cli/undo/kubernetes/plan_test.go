package kubernetes

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"
)

const encrypted = "k8s:enc:aescbc:v1:key1:\x8f\x01"

var shop = Namespace{"/registry/", "shop"}

func field(number protowire.Number, content string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), content))
}

// asProtobuf encodes an object as the API server stores a built-in one.
func asProtobuf(m metadata, spec string) string {
	return envelope("v1", field(1, protobufMeta(m))+field(2, spec))
}

func envelope(version, object string) string {
	return "k8s\x00" + field(1, field(1, version)) + field(2, object) + field(3, "")
}

func protobufMeta(m metadata) string {
	meta := field(1, "name") + field(3, m.declaredNamespace) + field(5, m.uid) + "\x38\x01"
	if m.terminating {
		meta += field(9, "\x08\x01")
	}
	if !m.created.IsZero() {
		meta += field(8, string(protowire.AppendVarint([]byte{8}, uint64(m.created.Unix()))))
	}
	for _, finalizer := range m.finalizers {
		meta += field(14, finalizer)
	}
	for _, o := range m.owners {
		controller := map[bool]string{false: "\x30\x00", true: "\x30\x01"}[o.Controller]
		meta += field(13, field(1, o.Kind)+field(3, o.Name)+field(4, o.UID)+controller)
	}
	return meta
}

// stored is an object with controllers that are named as their UIDs.
func stored(uid string, controllers ...string) string {
	m := metadata{uid: uid}
	for _, name := range controllers {
		m.owners = append(m.owners, owner{"Kind", name, name, true})
	}
	return asProtobuf(m, "")
}

func withSpec(uid, spec string) string { return asProtobuf(metadata{uid: uid}, spec) }

func terminating(uid string) string { return asProtobuf(metadata{uid: uid, terminating: true}, "") }

func address(namespace, service string) string {
	return withSpec("ip", field(1, field(1, "")+field(2, "services")+field(3, namespace)+field(4, service)))
}

// volume is bound to a claim. Like a provisioned one, it also has its first claim's UID in its name.
func volume(firstUID, claimUID string) string {
	return withSpec("volume", field(2, "pvc-"+firstUID)+field(4, field(1, "PersistentVolumeClaim")+field(4, claimUID)))
}

// keys holds values by their keys below /registry/.
type keys map[string]string

func (k keys) state(t *testing.T) *State {
	t.Helper()
	s, err := shop.Read(func(yield func(*mvccpb.KeyValue, error) bool) {
		for _, key := range slices.Sorted(maps.Keys(k)) {
			yield(&mvccpb.KeyValue{Key: []byte("/registry/" + key), Value: []byte(k[key])}, nil)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// wantPlan adds the Namespace object to past. It expects a line for each stage, and the start of each note,
// with and without compression.
func wantPlan(t *testing.T, past, now keys, want ...string) {
	t.Helper()
	past["namespaces/shop"] = stored("shop")
	checkPlan(t, past, now, want)
	checkPlan(t, past.compressed(), now.compressed(), want)
}

func checkPlan(t *testing.T, past, now keys, want []string) {
	t.Helper()
	rescue, err := Plan(past.state(t), now.state(t), false)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, stage := range rescue.Stages {
		line := "create"
		for _, kv := range stage {
			line += " " + strings.TrimPrefix(string(kv.Key), "/registry/")
		}
		got = append(got, line)
	}
	for _, n := range rescue.Notes {
		key := strings.TrimPrefix(string(n.Key), "/registry/")
		got = append(got, fmt.Sprintf("%s %s: %s", n.Verdict, key, n.Reason))
	}
	if !slices.EqualFunc(got, want, func(got, want string) bool {
		return got == want || strings.Contains(want, ":") && strings.HasPrefix(got, want)
	}) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestOnlyTheNamespacesOwnKeysAreCreated(t *testing.T) {
	past := keys{}
	for _, key := range []string{
		"configmaps/shop/a", "example.com/carts/shop/a", "services/endpoints/shop/a",
		"events/shop/a", "configmaps/shop-eu/a", "configmaps/default/shop", "namespaces/shop-eu", "clusterroles/shop",
		"example.com/shop/cluster-scoped", "example.com/shop/default/a", "example.com/carts/shop", "shop/default/a",
		"services/specs/default/shop", "other-cluster/configmaps/shop/a", "other-cluster/namespaces/shop",
		"health",
	} {
		past[key] = stored(key)
	}
	wantPlan(t, past, keys{},
		"create configmaps/shop/a example.com/carts/shop/a services/endpoints/shop/a", "create namespaces/shop")
}

func TestLongerKeysAreCreatedIfTheirValueNamesTheNamespace(t *testing.T) {
	in := func(namespace string) string {
		return asProtobuf(metadata{uid: "uid", declaredNamespace: namespace}, "")
	}
	const group = "wardle/example.com/"
	wantPlan(t, keys{
		group + "carts/shop/a": in("shop"), group + "carts/shop/secret": encrypted, group + "carts/eu/a": in("eu"),
		group + "carts/shop/back": in("shop"), group + "shop/cluster-scoped": in(""),
		"cluster2/configmaps/shop/a": in("shop"), "cluster2/namespaces/shop": in(""),
	}, keys{group + "carts/shop/back": in("shop")},
		"create "+group+"carts/shop/a", "create namespaces/shop",
		"check "+group+"carts/shop/secret: it is missing", "check "+group+"shop/cluster-scoped: it is missing")
}

func TestOwnersComeFirstAndTheNamespaceLast(t *testing.T) {
	wantPlan(t, keys{
		"example.com/dbs/shop/db": stored("db"), "statefulsets/shop/db": stored("set", "db"),
		"secrets/shop/password": stored("password", "db"), "persistentvolumeclaims/shop/data": stored("data", "set"),
		"secrets/shop/token": stored("token"), "serviceaccounts/shop/app": stored("app"),
		"configmaps/shop/of-a-node": stored("config", "node"),
	}, keys{},
		"create serviceaccounts/shop/app configmaps/shop/of-a-node secrets/shop/token example.com/dbs/shop/db "+
			"secrets/shop/password statefulsets/shop/db",
		"create persistentvolumeclaims/shop/data", "create namespaces/shop")
}

func TestWhatTheNamespaceOwnsComesAfterIt(t *testing.T) {
	ofNamespace := metadata{uid: "role", owners: []owner{{"Namespace", "shop", "shop", false}}}
	past := keys{
		"roles/shop/tenant": asProtobuf(ofNamespace, ""), "rolebindings/shop/tenant": stored("binding", "role"),
		"secrets/shop/shop": encrypted,
	}
	const secret, role = "create secrets/shop/shop", "create roles/shop/tenant"
	const binding, exists = "create rolebindings/shop/tenant", "check namespaces/shop: it exists"
	const key = "check secrets/shop/shop: it is encrypted with aescbc:v1:key1, and its resource has no live object"
	wantPlan(t, past, keys{}, secret, "create namespaces/shop", role, binding, key)
	for _, live := range []string{stored("shop"), encrypted} {
		wantPlan(t, past, keys{"namespaces/shop": live, "secrets/shop/shop": encrypted}, role, binding, exists)
	}
	wantPlan(t, past, keys{"namespaces/shop": stored("newer")}, secret, exists,
		"lost rolebindings/shop/tenant: its owner",
		"lost roles/shop/tenant: its owner, Namespace shop, does not return", key)
}

func TestAnObjectWhoseClusterScopedOwnerIsGoneIsLost(t *testing.T) {
	past := keys{"secrets/default/a": encrypted}
	for _, name := range []string{"deleted", "encrypted", "kept", "leaving", "replaced"} {
		past["example.com/tenants/"+name], past["roles/shop/"+name] = stored(name), stored("role-"+name, name)
	}
	wantPlan(t, past, keys{
		"example.com/tenants/encrypted": encrypted, "example.com/tenants/kept": stored("kept"),
		"example.com/tenants/leaving": terminating("leaving"), "example.com/tenants/replaced": stored("newer"),
	},
		"create roles/shop/encrypted roles/shop/kept", "create namespaces/shop",
		"lost roles/shop/deleted: its owner, Kind deleted, does not return", "lost roles/shop/leaving: its owner",
		"lost roles/shop/replaced: its owner")
}

func TestACycleOfOwnersIsCreated(t *testing.T) {
	wantPlan(t, keys{"roles/shop/a": stored("a", "b"), "roles/shop/b": stored("b", "a")}, keys{},
		"create roles/shop/b", "create roles/shop/a", "create namespaces/shop")
}

func TestControllersCreateTheirOwnPods(t *testing.T) {
	wantPlan(t, keys{
		"cronjobs/shop/nightly": stored("nightly"), "jobs/shop/nightly-1": stored("job", "nightly"),
		"pods/shop/nightly-1-x": stored("pod", "job"), "persistentvolumeclaims/shop/scratch": stored("scratch", "pod"),
		"pods/shop/bare": stored("bare"), "pods/shop/leaving": terminating("leaving"),
		"endpointslices/shop/web-x": stored("slice", "web"), "endpointslices/shop/manual": stored("manual"),
	}, keys{},
		"create cronjobs/shop/nightly endpointslices/shop/manual pods/shop/bare jobs/shop/nightly-1",
		"create namespaces/shop", "skip endpointslices/shop/web-x: its controller",
		"skip persistentvolumeclaims/shop/scratch: its owner", "skip pods/shop/leaving: it was already being deleted",
		"skip pods/shop/nightly-1-x: its controller")
}

func TestObjectsThatExistAreLeft(t *testing.T) {
	wantPlan(t, keys{
		"deployments/shop/back": stored("back"), "replicasets/shop/back-1": stored("back-1", "back"),
		"statefulsets/shop/new": stored("old"), "persistentvolumeclaims/shop/data": stored("data", "old"),
		"secrets/shop/stuck": stored("stuck"),
	}, keys{
		"namespaces/shop": stored("newer"), "deployments/shop/back": withSpec("back", "edited"),
		"statefulsets/shop/new": stored("new"), "secrets/shop/stuck": terminating("stuck"),
	},
		"create replicasets/shop/back-1", "check namespaces/shop: it exists",
		"lost persistentvolumeclaims/shop/data: its owner, Kind old, does not return",
		"lost secrets/shop/stuck: an object of this name is being deleted", "keep statefulsets/shop/new:")
}

func TestEncryptedObjectsAreOrderedByTheirKeys(t *testing.T) {
	wantPlan(t, keys{
		"example.com/dbs/shop/db": encrypted, "secrets/shop/db": encrypted, "deployments/shop/db": stored("app", "db"),
		"replicasets/shop/db-1": stored("set", "app"), "pods/shop/unknown": encrypted,
		"persistentvolumeclaims/shop/data": encrypted,
	}, keys{"example.com/dbs/a/b": encrypted, "secrets/a/b": encrypted, "persistentvolumeclaims/a/b": encrypted},
		"create example.com/dbs/shop/db deployments/shop/db", "create replicasets/shop/db-1",
		"create persistentvolumeclaims/shop/data secrets/shop/db", "create namespaces/shop",
		"check persistentvolumeclaims/shop/data: it or the volumes are encrypted",
		"lost pods/shop/unknown: it is encrypted")
}

func TestAServiceWhoseAddressWasGivenAwayIsLost(t *testing.T) {
	inJSON := `{"metadata":{"uid":"ip"},"spec":{"parentRef":{"resource":"services","namespace":"shop","name":"json"}}}`
	wantPlan(t, keys{
		"services/specs/shop/web": stored("web"), "ipaddresses/10.0.0.1": address("shop", "web"),
		"services/specs/shop/web2": stored("web2"), "ipaddresses/10.0.0.2": address("shop", "web2"),
		"services/specs/shop/json": stored("json"), "ipaddresses/10.0.0.3": inJSON,
		"services/specs/shop/held": stored("held"), "ipaddresses/10.0.0.4": address("shop", "held"),
	}, keys{
		"ipaddresses/10.0.0.2": address("shop-eu", "web2"), "ipaddresses/10.0.0.3": address("default", "json"),
		"ipaddresses/10.0.0.4": address("shop", "held"),
	},
		"create services/specs/shop/held services/specs/shop/web", "create namespaces/shop",
		"lost services/specs/shop/json: another Service has its cluster IP 10.0.0.3",
		"lost services/specs/shop/web2: another Service has its cluster IP 10.0.0.2")
}

func TestServicesThatMayHaveTakenAPortAreNamed(t *testing.T) {
	past := keys{
		"services/specs/shop/web": withSpec("web", "NodePort"), "services/specs/a/old": withSpec("a", "NodePort"),
	}
	now := keys{
		"services/specs/a/old": past["services/specs/a/old"], "services/specs/b/new": withSpec("b", "LoadBalancer"),
		"services/specs/c/plain": withSpec("c", "ClusterIP"),
	}
	const note = "check services/specs/shop/web: compare its %s with the Services written since: %s"
	wantPlan(t, past, now, "create services/specs/shop/web", "create namespaces/shop",
		fmt.Sprintf(note, "cluster IP and node ports", "b/new, c/plain"))
	past["ipaddresses/10.0.0.1"] = address("shop", "web")
	wantPlan(t, past, now, "create services/specs/shop/web", "create namespaces/shop",
		fmt.Sprintf(note, "node ports", "b/new"))
}

func TestWhatIsMissingOutsideTheNamespaceIsListed(t *testing.T) {
	past := keys{
		"example.com/carts/shop/a": stored("cart"), definitions + "/carts.example.com": stored("definition"),
		"clusterroles/reader": asProtobuf(metadata{uid: "1", owners: []owner{{Kind: "Namespace", Name: "shop"}}}, ""),
	}
	for _, name := range []string{"deleted", "retained", "reused"} {
		past["persistentvolumeclaims/shop/"+name] = stored("uid-" + name)
		past["persistentvolumes/"+name] = volume("uid-"+name, "uid-"+name)
	}
	wantPlan(t, past, keys{
		"persistentvolumes/retained": past["persistentvolumes/retained"],
		"persistentvolumes/reused":   volume("uid-reused", "uid-other"),
	},
		"create persistentvolumeclaims/shop/deleted persistentvolumeclaims/shop/retained "+
			"persistentvolumeclaims/shop/reused",
		"create namespaces/shop", "lost clusterroles/reader: the namespace owned it",
		"lost example.com/carts/shop/a: its CustomResourceDefinition is gone",
		"lost persistentvolumes/deleted: the volume was deleted",
		"check persistentvolumes/reused: it is no longer reserved")
}

func TestAVolumesClaimIsReadFromProtobufAndJSON(t *testing.T) {
	for value, want := range map[string]string{
		volume("first", "claim"): "claim", `{"spec":{"claimRef":{"uid":"claim"}}}`: "claim",
		stored("unbound"): "", encrypted: "",
	} {
		if got := readBinding([]byte(value)).claimUID; got != want {
			t.Errorf("%q is reserved for %q, want %q", value, got, want)
		}
	}
}

func TestPlanNeedsAnActivePast(t *testing.T) {
	leaving := keys{"namespaces/shop": terminating("shop")}
	for want, states := range map[string][2]keys{
		"did not exist then": {{}, {}}, "already terminating then": {leaving, {}},
	} {
		_, err := Plan(states[0].state(t), states[1].state(t), false)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestADeletionBeginsWithItsTimestamp(t *testing.T) {
	for i, c := range []struct {
		before, after string // empty for no key
		want          Phase
	}{
		{"", stored("a"), Active}, {stored("a"), stored("a"), Active}, {stored("a"), terminating("a"), Begins},
		{stored("a"), "", Begins}, {terminating("a"), terminating("a"), Continues}, {terminating("a"), "", Continues},
		{"", terminating("a"), Continues}, {encrypted, "", Unreadable}, {stored("a"), encrypted, Unreadable},
	} {
		change := &mvccpb.Event{Kv: &mvccpb.KeyValue{Value: []byte(c.after)}}
		if c.after == "" {
			change.Type = mvccpb.Event_DELETE
		}
		if c.before != "" {
			change.PrevKv = &mvccpb.KeyValue{Value: []byte(c.before)}
		}
		if got := PhaseOf(change); got != c.want {
			t.Errorf("case %d: got phase %d, want %d", i, got, c.want)
		}
	}
}

func TestMetadataIsReadFromProtobufAndJSON(t *testing.T) {
	want := metadata{
		"uid", true, []owner{{"Job", "a", "1", true}, {"Node", "b", "2", false}}, "shop", []string{"a/b", "c"},
		time.Date(2029, 1, 1, 0, 0, 0, 0, time.UTC),
	}
	inJSON, err := json.Marshal(map[string]any{"metadata": map[string]any{
		"uid": "uid", "deletionTimestamp": "2030-01-01T00:00:00Z", "ownerReferences": want.owners,
		"namespace": "shop", "finalizers": want.finalizers, "creationTimestamp": want.created,
	}})
	if err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{asProtobuf(want, "spec"), string(inJSON)} {
		if got := readMetadata([]byte(value)); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%q has %v, want %v", value, got, want)
		}
		for size := range len(value) - 2 { // the last field of the envelope is empty
			if got := readMetadata([]byte(value[:size])); got.readable() {
				t.Errorf("%q is readable", value[:size])
			}
		}
	}
}
