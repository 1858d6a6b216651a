package kubernetes

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

const (
	carts          = "example.com/carts"
	cartDefinition = definitions + "/carts.example.com"
	devices        = "resourceclaims" // a built-in resource that starts with an alpha version
	dataClaim      = claims + "/shop/data"
	password       = secrets + "/shop/password"
	operator       = "deployments/shop/operator"
	shopKey        = namespaces + "/shop"
)

// thing is an object as the model's API server knows it. The code under test sees only its encoding.
type thing struct {
	metadata
	resource       string
	key            int // the generation of the encryption key, or 0 for none
	version        string
	createRevision int64

	data             string   // of a Secret, or the name of a claim's volume
	claimUID, policy string   // of a volume
	released         bool     // of a volume
	versions, stored []string // of a definition
}

// world is a model of an API server, its controllers and its store.
type world struct {
	*rand.Rand
	things   map[string]thing // by key below /registry/
	revision int64

	provider  string
	encrypted []string // the resources that the provider covers
	keys      []int    // the first one is used for writes
	builtIn   []string // the versions of devices that can be decoded; the last one is stored
	events    []string
	reloaded  bool // a key was removed without a restart
}

func (w *world) chance(percent int, event string) bool {
	happens := w.IntN(100) < percent
	if happens {
		w.events = append(w.events, event)
	}
	return happens
}

// put writes as the API server does, with the present key and storage version.
func (w *world) put(key string, t thing) thing {
	w.revision++
	parts := strings.Split(key, "/")
	t.resource = parts[0]
	if strings.Contains(t.resource, ".") {
		t.resource += "/" + parts[1]
	}
	if t.uid == "" {
		t.uid, t.createRevision = fmt.Sprint("uid-", w.revision), w.revision
	}
	t.key, t.version = 0, "v1"
	if slices.Contains(w.encrypted, t.resource) {
		t.key = w.keys[0]
	}
	switch t.resource {
	case carts:
		versions := w.things[cartDefinition].versions
		t.version = versions[len(versions)-1]
	case devices:
		t.version = w.builtIn[len(w.builtIn)-1]
	}
	w.things[key] = t
	return t
}

func (w *world) sortedKeys() []string { return slices.Sorted(maps.Keys(w.things)) }

// rewrite migrates some of the objects of these resources.
func (w *world) rewrite(percent int, resources ...string) {
	for _, key := range w.sortedKeys() {
		if t := w.things[key]; slices.Contains(resources, t.resource) && w.IntN(100) < percent {
			w.put(key, t)
		}
	}
}

func (w *world) restart() { w.put(apiServers+"/10.0.0.1", thing{}) }

// unreadable returns the keys that fail a list of their resource, and keep an API server from becoming ready.
func (w *world) unreadable() (keys []string) {
	for _, key := range w.sortedKeys() {
		t := w.things[key]
		definition, defined := w.things[cartDefinition]
		if t.resource == carts && !defined { // nothing reads it
			continue
		}
		if slices.Contains(w.encrypted, t.resource) && !slices.Contains(w.keys, t.key) ||
			t.resource == carts && !slices.Contains(definition.versions, t.version) ||
			t.resource == devices && !slices.Contains(w.builtIn, t.version) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (w *world) encode(t thing) string {
	plain := t.encode()
	if t.key == 0 {
		return plain
	}
	cipher := fnv.New128()
	_, _ = cipher.Write([]byte(plain))
	if w.provider == "kms:v2" {
		return "k8s:enc:kms:v2:vault:" + field(1, string(cipher.Sum(nil))) + field(2, fmt.Sprint("arn:key/", t.key))
	}
	return fmt.Sprintf("k8s:enc:%s:key%d:%s", w.provider, t.key, cipher.Sum(nil))
}

func (t thing) encode() string {
	text := func(list []string) string {
		encoded, _ := json.Marshal(list) // strings cannot fail
		return string(encoded)
	}
	meta := fmt.Sprintf(`"metadata":{"uid":%q,"finalizers":%s,"deletionTimestamp":%q}`,
		t.uid, text(t.finalizers), map[bool]string{true: "2030-01-01T00:00:00Z"}[t.terminating])
	spec, status := "", ""
	switch t.resource {
	case carts:
		return fmt.Sprintf(`{"apiVersion":"example.com/%s",%s}`, t.version, meta)
	case definitions:
		return fmt.Sprintf(`{"kind":"CustomResourceDefinition","apiVersion":"apiextensions.k8s.io/v1",%s,`+
			`"spec":{"versions":[{"name":"%s"}]},"status":{"storedVersions":%s}}`,
			meta, strings.Join(t.versions, `"},{"name":"`), text(t.stored))
	case secrets:
		spec = field(1, "password") + field(2, t.data)
	case claims:
		spec = field(3, t.data)
	case volumes:
		spec = field(4, field(2, "shop")+field(3, "data")+field(4, t.claimUID)) + field(5, t.policy)
		status = field(1, map[bool]string{false: "Bound", true: "Released"}[t.released])
	}
	return envelope(t.version, field(1, protobufMeta(t.metadata))+field(2, spec)+field(3, status))
}

func (w *world) records(things map[string]thing) map[string]*mvccpb.KeyValue {
	all := map[string]*mvccpb.KeyValue{}
	for key, t := range things {
		all[key] = &mvccpb.KeyValue{
			Key: []byte("/registry/" + key), Value: []byte(w.encode(t)), CreateRevision: t.createRevision,
		}
	}
	return all
}

func newWorld(seed uint64) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), things: map[string]thing{}, builtIn: []string{"v1alpha3"}}
	w.provider = []string{"aescbc:v1", "aesgcm:v1", "secretbox:v1", "kms:v1", "kms:v2"}[w.IntN(5)]
	w.encrypted = [][]string{
		{secrets}, {secrets}, {secrets, carts}, {secrets, claims}, {secrets, carts, definitions},
	}[w.IntN(5)]
	w.keys = []int{min(w.IntN(4), 1)}
	w.events = []string{fmt.Sprint(w.provider, " key ", w.keys, " for ", w.encrypted)}
	w.restart()
	w.put(namespaces+"/"+systemNamespace, thing{})
	w.put(cartDefinition, thing{versions: []string{"v1beta1"}, stored: []string{"v1beta1"}})
	for _, resource := range []string{secrets, carts, claims, devices} {
		if w.chance(75, "other "+resource) {
			w.put(resource+"/default/a", thing{})
			w.put(resource+"/default/b", thing{})
		}
	}
	w.createShop()
	return w
}

func (w *world) createShop() {
	w.put(shopKey, thing{})
	w.put(operator, thing{})
	w.put(devices+"/shop/gpu", thing{})
	w.put(carts+"/shop/db", thing{})
	w.put(password, thing{data: fmt.Sprint("password-", w.revision)})
	volume, policy := fmt.Sprintf("pv-%03d", w.revision), "Delete"
	if w.chance(70, "retained") {
		policy = "Retain"
	}
	claim := w.put(dataClaim, thing{data: volume})
	w.put(volumes+"/"+volume, thing{claimUID: claim.uid, policy: policy})
}

// deleteShop removes all of the namespace but the keys that stay, which it marks as terminating.
func (w *world) deleteShop(staying ...string) {
	for _, key := range w.sortedKeys() {
		switch t := w.things[key]; {
		case slices.Contains(staying, key):
			t.terminating = true
			t.finalizers = map[string][]string{
				carts: {"example.com/database"}, claims: {"kubernetes.io/pvc-protection"},
			}[t.resource]
			w.put(key, t)
		case key == shopKey || strings.Contains(key, "/shop/"):
			delete(w.things, key)
		case t.resource != volumes || slices.Contains(staying, dataClaim):
		case t.policy == "Delete":
			delete(w.things, key)
		default:
			t.released = true
			w.put(key, t)
		}
	}
}

// changeCluster does what administrators do between a deletion and its revert. It leaves every object readable.
func (w *world) changeCluster() {
	if w.chance(40, "new key") {
		w.keys = []int{w.keys[0] + 1, w.keys[0]}
		w.rewrite(50, w.encrypted...)
		removed := w.chance(70, "old key removed")
		if removed {
			w.rewrite(100, w.encrypted...)
			w.keys = w.keys[:1]
		}
		if w.chance(80, "restart") {
			w.restart()
		} else {
			w.reloaded = removed
		}
	}
	if d := w.things[cartDefinition]; w.chance(35, "new version") {
		d.versions, d.stored = []string{"v1beta1", "v1"}, []string{"v1beta1", "v1"}
		w.put(cartDefinition, d)
		w.rewrite(50, carts)
		if w.chance(70, "old version dropped") {
			w.rewrite(100, carts)
			d.versions, d.stored = []string{"v1"}, []string{"v1"}
			w.put(cartDefinition, d)
		}
	}
	if w.chance(10, "upgrade") {
		w.builtIn = []string{"v1beta1"}
		w.rewrite(100, devices)
		w.restart()
	}
	if w.chance(8, "definition deleted") {
		maps.DeleteFunc(w.things, func(key string, t thing) bool {
			return t.resource == carts || key == cartDefinition
		})
	}
}
