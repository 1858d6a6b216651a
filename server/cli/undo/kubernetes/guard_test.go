package kubernetes

import (
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

func TestTheProviderAndKeyAreReadFromAValue(t *testing.T) {
	for value, want := range map[string]string{
		stored("a"): unencrypted, encrypted: "aescbc:v1:key1", "k8s:enc:kms:v1:vault:\x00:": "kms:v1:vault",
		"k8s:enc:kms:v2:vault:" + field(1, "a:b") + field(2, "arn:1"): `kms:v2:vault with key ID "arn:1"`,
		"k8s:enc:short": "unknown",
	} {
		if got := keyName([]byte(value)); got != want {
			t.Errorf("%q has the key %s, want %s", value, got, want)
		}
	}
}

func TestAnOldValueIsJudgedByTheLiveOnes(t *testing.T) {
	const key2, secret, job = "k8s:enc:aescbc:v1:key2:x", "secrets/shop/a", "cronjobs/shop/a"
	beta, alpha := envelope("batch/v1beta1", ""), envelope("batch/v2alpha1", "")
	both := keys{"secrets/a/a": key2, "secrets/a/b": encrypted}
	rotated := keys{"secrets/a/a": key2, "pods/a/b": encrypted}
	for name, c := range map[string]struct {
		key, value       string
		now              keys
		restarted, wiped bool
		want             Verdict
	}{
		"mid-rotation":            {secret, encrypted, both, true, false, ""},
		"after a rotation":        {secret, encrypted, rotated, false, false, Lost},
		"encrypted since":         {secret, stored("a"), keys{"secrets/a/a": key2}, false, false, Lost},
		"decrypted since":         {secret, encrypted, keys{"secrets/a/a": stored("b")}, false, false, Lost},
		"alone":                   {secret, encrypted, keys{}, false, false, Check},
		"alone after a restart":   {secret, encrypted, keys{}, true, false, Lost},
		"alone in a wiped store":  {secret, encrypted, keys{}, true, true, Check},
		"alone with another key":  {secret, encrypted, keys{"pods/a/a": key2}, false, false, Lost},
		"alone with a shared key": {secret, encrypted, keys{"pods/a/a": encrypted}, true, false, Check},
		"alone and unencrypted":   {job, stored("a"), keys{}, true, false, ""},
		"alone, encrypted since":  {job, stored("a"), keys{"secrets/a/a": key2}, true, false, Lost},
		"an old beta version":     {job, beta, keys{"cronjobs/a/a": stored("b")}, true, false, Check},
		"an old alpha version":    {job, alpha, keys{"cronjobs/a/a": stored("b")}, false, false, Lost},
		"an alpha version in use": {job, alpha, keys{"cronjobs/a/a": alpha}, true, false, ""},
		"not an object":           {secret, "text", keys{}, false, false, Lost},
		"compressed like others":  {job, compressed(beta), keys{}.compressed(), true, false, ""},
		"compressed alone":        {job, compressed(beta), keys{}, false, false, Check},
		"compressed, restarted":   {job, compressed(beta), keys{}, true, false, Lost},
		"compressed, wiped":       {job, compressed(beta), keys{}, true, true, Lost},
	} {
		past, now := keys{}.state(t).survey, c.now.state(t).survey
		for survey, anew := range map[*Survey]map[bool]int64{past: {false: 1, true: 1}, now: {false: 1, true: 2}} {
			survey.Add(&mvccpb.KeyValue{Key: []byte("/registry/masterleases/a"), CreateRevision: anew[c.restarted]})
			survey.Add(&mvccpb.KeyValue{Key: []byte(Marker("/registry/")), CreateRevision: anew[c.wiped]})
		}
		writes := []Write{{Target: &mvccpb.KeyValue{Key: []byte("/registry/" + c.key), Value: []byte(c.value)}}}
		for insist, want := range map[bool]Verdict{false: c.want, true: min(c.want, Check)} {
			var got Verdict
			for _, note := range CheckWrites(past, now, writes, insist) {
				got = note.Verdict
			}
			if got != want {
				t.Errorf("%s, insisting %t: got %q, want %q", name, insist, got, want)
			}
		}
	}
}

func TestTheAPIServersFlagsClearAnUnencryptedSecretAfterARestart(t *testing.T) {
	const a, b = "pods/kube-system/kube-apiserver-a", "pods/kube-system/kube-apiserver-b"
	mirror := func(flags string) string { return envelope("v1", "kubernetes.io/config.mirror "+flags) }
	plain, encrypting := mirror("--etcd-servers=x"), mirror("--etcd-servers=x --encryption-provider-config=y")
	for name, c := range map[string]struct {
		now     keys
		servers int
		lost    bool
	}{
		"no server encrypts":     {keys{a: plain, b: plain}, 2, false},
		"the pod is compressed":  {keys{a: compressed(plain)}, 1, false},
		"one server encrypts":    {keys{a: plain, b: encrypting}, 1, true},
		"one server has no pod":  {keys{a: plain}, 2, true},
		"the flags are hidden":   {keys{a: mirror("--config=x")}, 1, true},
		"it is not a static pod": {keys{a: envelope("v1", "--etcd-servers=x")}, 1, true},
		"the pod is outdated":    {keys{a: plain, "configmaps/a/a": encrypted}, 1, true},
	} {
		past, now := keys{}.state(t).survey, c.now.state(t).survey
		for i := range c.servers {
			now.Add(&mvccpb.KeyValue{Key: fmt.Append(nil, "/registry/masterleases/", i), CreateRevision: 2})
		}
		secret := &mvccpb.KeyValue{Key: []byte("/registry/secrets/shop/a"), Value: []byte(stored("a"))}
		if notes := rows(CheckWrites(past, now, []Write{{Target: secret}}, false)); notes.have(Lost, "") != c.lost {
			t.Errorf("%s: lost should be %t:%s", name, c.lost, notes)
		}
	}
}

func TestAReplacedClaimIsLostOnlyIfDataStaysBehind(t *testing.T) {
	claim := func(uid, volume string) string { return withSpec(uid, field(3, volume)) }
	const prefix = "persistentvolumeclaims/shop/"
	wantPlan(t, keys{
		prefix + "pending": claim("1", ""), prefix + "rebound": claim("2", "same"),
		prefix + "replaced": claim("3", "old"), prefix + "wiped": claim("4", "gone"),
	}, keys{
		prefix + "pending": claim("5", "a"), prefix + "rebound": claim("6", "same"),
		prefix + "replaced": claim("7", "b"), prefix + "wiped": claim("8", "c"),
		"persistentvolumes/old": volume("3", "3"), "namespaces/shop": stored("newer"),
	},
		"keep "+prefix+"pending:", "keep "+prefix+"rebound:",
		"lost "+prefix+"replaced: another claim has replaced it, so its data stays behind in the volume old",
		"lost "+prefix+"wiped: another claim has replaced it, and its volume gone was deleted")
}

func TestKeptSecretsAreMarkedOnlyIfTheyDiffer(t *testing.T) {
	secret := func(uid, value string) string { return withSpec(uid, field(1, "password")+field(2, value)) }
	past := keys{"namespaces/shop": stored("1"), "secrets/shop/a": secret("2", "x"), "secrets/shop/b": secret("3", "x")}
	now := keys{"namespaces/shop": stored("4"), "secrets/shop/a": secret("5", "x"), "secrets/shop/b": secret("6", "y")}
	rescue, err := Plan(past.state(t), now.state(t), false)
	const want = "\nkeep /registry/secrets/shop/a: an object of this name exists" +
		"\nkeep /registry/secrets/shop/b: an object of this name exists, and its data differs"
	if got := fmt.Sprint(rows(rescue.Notes)); err != nil || got != want {
		t.Errorf("got %v and%s", err, got)
	}
}

func TestOnlyAForeignFinalizerOfAWantedObjectHoldsBackWorkloads(t *testing.T) {
	leaving := func(finalizer string) string {
		return asProtobuf(metadata{uid: "db", terminating: true, finalizers: []string{finalizer}}, "")
	}
	const db, created = "configmaps/shop/db", "create " + operator
	past := keys{operator: stored("operator"), db: stored("db")}
	wantPlan(t, past, keys{db: leaving("example.com/db")}, "create namespaces/shop",
		"lost "+db+": it is being deleted, and waits for the finalizer example.com/db",
		"lost "+operator+": it is held back")
	wantPlan(t, past, keys{db: leaving("foregroundDeletion")}, created, "create namespaces/shop",
		"lost "+db+": an object of this name is being deleted")
	delete(past, db)
	wantPlan(t, past, keys{db: leaving("example.com/db")}, created, "create namespaces/shop",
		"check "+db+": it is being deleted, and a workload that returns may run the finalizer example.com/db")
}
