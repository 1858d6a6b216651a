package deploy

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"sluice/bench/process"
	"sluice/internal/testkit"
	"sluice/runtime/longtest"
)

const helmInstall = "helm install $NAME $CHART -f $NAME.yaml"

// The releases share one namespace.
func TestChartReleases(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	need(t, "helm", "bash")
	dir := t.TempDir()
	api := startAPIServer(t, dir)
	_, err := api.Component("helm") // writes the kubeconfig
	must(t, err)
	must(t, create(api, "/api/v1/namespaces", restrictedNamespace))
	wantAccepted(t, api, "-f", allValues)
	wantAccepted(t, api, "--set=replicaCount=1,tls.clientSecret=client,tls.clientCertAuth=false")

	for _, c := range []struct {
		name, values string
		follow       func(helmUser)
	}{
		{"moved", "", helmUser.restoreOnlyOnce},
		{"sluice", "", helmUser.takeOverAndChange},
		{"sole", "replicaCount: 1", helmUser.foundOnlyOnce},
		{"archived", "replicaCount: 1", helmUser.startFromAnArchive},
		{"secure", "tls: {clientSecret: client, peerSecret: peer}\nauth: {rootSecret: root}\n" +
			"backups: {claim: backups, interval: 1s}\nsettings: {bcrypt-cost: 4}", helmUser.useSecrets},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.follow(newHelmUser(t, api, filepath.Join(dir, "kubeconfig"), c.name, c.values))
		})
	}
}

// wantAccepted skips the kinds of the Prometheus operator, whose definitions are not installed.
func wantAccepted(t *testing.T, api *process.APIServer, values ...string) {
	m := parseManifest(t, render(t, values...))
	for _, o := range append(m, controllerObjects(t, m.object("StatefulSet"))...) {
		if strings.HasPrefix(o.APIVersion, "monitoring.") {
			continue
		}
		if err := create(api, strings.Replace(collection(o), "policys", "policies", 1)+"?dryRun=All", o.text); err != nil {
			t.Errorf("%s: %s %s: %v", values, o.Kind, o.Metadata.Name, err)
		}
	}
}

func (u helmUser) put(value string) { u.etcdctl(u.name+"-0", "put", "key", value) }

func (u helmUser) want(value string, members, restores int) {
	u.t.Helper()
	if len(u.members) != members || u.restores != restores {
		u.t.Fatalf("%d members after %d restores, want %d after %d", len(u.members), u.restores, members, restores)
	}
	for pod := range u.members {
		wantText(u.t, pod, u.etcdctl(pod, "get", "key"), "key\n"+value+"\n")
	}
}

// loseVolume checks that a member with an empty volume exits.
func (u helmUser) loseVolume(pod, message string) {
	u.t.Helper()
	u.shell("kubectl delete pod/" + pod + " pvc/data-" + pod)
	d := u.members[pod]
	eventually(u.t, func() bool {
		select {
		case <-d.Exited():
			return true
		default:
			return false
		}
	}, d.Log)
	wantText(u.t, "the log", d.Log(), message)
}

func (u helmUser) onOldCluster(old *process.Daemon, args ...string) {
	run(u.t, u.root, nil, process.NeedOracle(u.t).Etcdctl,
		append(args, "--endpoints="+old.Client, "--dial-timeout=1m", "--command-timeout=1m")...)
}

func (u helmUser) secret(name string, files map[string][]byte) {
	must(u.t, os.Mkdir(u.file(name), 0o700))
	for key, value := range files {
		write(u.t, filepath.Join(u.root, name, key), string(value))
	}
}

func (u helmUser) restoreOnlyOnce() {
	old := testkit.StartMember(u.t)
	u.onOldCluster(old, "put", "key", "saved")
	u.onOldCluster(old, "snapshot", "save", "snapshot.db")
	u.follow("Move to another release")
	u.want("saved", 3, 3)

	u.put("newer")
	u.want("newer", 3, 3)
	u.loseVolume("moved-1", "already been bootstrapped")
	u.follow("Replace a member")
	u.want("newer", 3, 3)

	u.shell(`helm upgrade $NAME $CHART --reuse-values
		helm rollback $NAME 1
		helm uninstall $NAME
		kubectl wait --for=delete
		refused 'restore.token cannot change' helm install $NAME $CHART ` + withImage + `
		refused 'replicaCount cannot change' ` + helmInstall + " --set replicaCount=1\n" + helmInstall)
	u.want("newer", 3, 3)
}

func (u helmUser) foundOnlyOnce() {
	u.createClaim("data-sole-0", "ReadWriteOnce")
	u.shell("refused 'another StatefulSet' " + helmInstall + "\nkubectl delete pvc/data-sole-0\n" + helmInstall)
	u.put("kept")

	// An operator's shell does not stop at an error.
	restore := u.commands("Set up your shell") + "set +e\n" + u.commands("Restore a cluster") + "set -e\n"
	u.shell(restore)
	u.want("kept", 1, 0) // there is no snapshot.db
	u.shell("echo damaged > snapshot.db\n" + restore + u.commands("Undo a restore"))
	u.want("kept", 1, 1)

	u.loseVolume("sole-0", "cannot fetch cluster info")
	u.shell("helm uninstall $NAME; kubectl delete pvc/data-sole-0; refused 'claims are gone' " + helmInstall)
}

func (u helmUser) startFromAnArchive() {
	identity, err := age.GenerateX25519Identity()
	must(u.t, err)
	u.secret("age", map[string][]byte{"identity": []byte(identity.String())})
	old := testkit.StartMember(u.t,
		"--archive-url="+u.file("source"), "--archive-recipient="+identity.Recipient().String())
	u.onOldCluster(old, "put", "key", "archived")
	u.shell("until " + testkit.Sluice(u.t) +
		" restore $PWD/source --identity age/identity --to-revision 2; do sleep 0.2; done")

	const restore = helmInstall + " --set restore.from=/restore,restore.claim=source,restore.token=new"
	u.shell("refused archived-0-restore " + restore)
	u.want("", 0, 1) // without the key, nothing starts
	u.shell("helm uninstall $NAME\n" + restore + ",restore.identitySecret=age")
	u.want("archived", 1, 2)
	u.loseVolume("archived-0", "cannot fetch cluster info")
}

func (u helmUser) takeOverAndChange() {
	for _, o := range parseManifest(u.t, string(read(u.t, releasedManifest))) {
		must(u.t, create(u.api, collection(o), o.text))
	}
	u.shell("refused 'Move to another release' " + helmInstall + " --take-ownership --set replicaCount=5")
	u.shell("refused 'storage must stay' " + helmInstall + " --take-ownership --set storage.size=20Gi")
	u.put("kept")
	u.follow("Take over kubernetes.yaml")
	u.shell(`upgrade="helm upgrade $NAME $CHART -f $NAME.yaml --set"
		for value in replicaCount=1 tls.peerSecret=peer tls.clientSecret=client storage.size=20Gi \
			tls.clientCertAuth=false settings.peer-cert-allowed-cn=peer; do
			refused 'Move to another release' $upgrade $value
		done
		refused 'does not exist' $upgrade backups.claim=mistyped
		refused ReadWriteMany $upgrade backups.claim=data-sluice-0
		refused 'Restore a cluster' $upgrade restore.from=/restore/db,restore.token=new
		refused sluice-check $upgrade settings.heartbeat-interval=often
		refused sluice-check helm rollback $NAME 2
		helm rollback $NAME 1`)
	// This edit takes the field's ownership from Helm.
	u.call(http.MethodPatch, corePath+"/configmaps/sluice", `{"data": {"ETCD_AUTO_DEFRAG": "false"}}`, nil)
	u.shell(u.commands("Set up your shell") +
		"echo 'settings: {quota-backend-bytes: 3000000000}' >> $NAME.yaml\n" +
		u.commands("Change a value"))
	for pod := range u.members {
		wantText(u.t, pod, get("http://"+u.address(pod, ":2381")+"/metrics"), "quota_backend_bytes 3e+09")
	}
	u.want("kept", 3, 0)

	repaired := u.file("data-sluice-1/data/member/snap/db.before-repair")
	write(u.t, repaired, "old")
	u.follow("A member is fenced")
	if _, err := os.Stat(repaired); err == nil {
		u.t.Error("the old database is still there")
	}
	wantText(u.t, "the doctor", u.follow("Stop the members", "A member does not start", "Start the members"),
		"Survivor rank")
	u.want("kept", 3, 0)
	u.follow("Replace a member")
	u.want("kept", 3, 0)
}

func (u helmUser) useSecrets() {
	for _, name := range []string{"client", "peer"} {
		ca := process.NewCA(u.t, name)
		own := ca.Issue(u.t, "member")
		u.secret(name, map[string][]byte{"ca.crt": ca.CertPEM, "tls.crt": own.CertPEM, "tls.key": own.KeyPEM})
	}
	u.createClaim("backups", "ReadWriteMany")
	u.secret("root", map[string][]byte{"password": []byte("pass: word")})
	u.shell("refused secure-check " + helmInstall + ` --set settings.mailbox-propose=many
		refused 'helm uninstall' helm upgrade $NAME $CHART -f $NAME.yaml
		helm uninstall $NAME`)
	u.shell(helmInstall + `
		helm upgrade $NAME $CHART --reuse-values
		helm test $NAME
		until ls backups/*.db; do sleep 0.1; done`)
	u.put("secret")
	u.want("secret", 3, 0)

	u.shell("for POD in secure-0 secure-2; do\n" + u.commands("A node or volume is lost") + "done")
	u.follow("Stop the members", "Lost quorum", "Restore a cluster")
	u.want("secret", 3, 3)
	wantText(u.t, "auth status", u.etcdctl("secure-0", "auth", "status"), "Status: true")
}
