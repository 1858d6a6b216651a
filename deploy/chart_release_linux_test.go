//go:build integration || long

package deploy

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/releases"
	"sluice/tests/testkit/wait"
)

const (
	authValues   = "auth: {rootSecret: root}\ntrustedNetwork: true\n"
	secureValues = "tls: {clientSecret: client, peerSecret: peer}\n" + authValues
	threeMembers = "pod/$NAME-{0,1,2} pvc/data-$NAME-{0,1,2}"
)

func TestChartReleases(t *testing.T) {
	t.Parallel()
	needTools(t, "helm", "kubectl", "bash", "git")
	c := startControlPlane(t)
	must(t, create(c.api, "/api/v1/namespaces", restrictedNamespace))
	wantAccepted(t, c.api, "-f", allValues)
	wantAccepted(t, c.api, "--set=replicaCount=1,tls.clientSecret=client,tls.clientCertAuth=false,trustedNetwork=true")

	scenario := func(name, deploy string, manual chartManual, follow func(chartUser)) {
		if !longtest.Includes(name, "helm-pinned") {
			return
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := newChartUser(t, c, name, deploy, manual)
			defer u.shell("rm -rf syncs; flock syncs.lock true") // ends the syncs in the background
			follow(u)
		})
	}
	current := chartManual{readme: string(read(t, "chart/README.md"))}
	manuals := map[string]chartManual{"": current, "-released": releasedChartManual(t, releases.Latest())}
	for tool, deploy := range map[string]string{"helm": asHelm, "argo": asArgoCD} {
		for version, manual := range manuals {
			manual.wantBlocks(t, 7)
			scenario(tool+"-failures"+version, deploy, manual, chartUser.surviveFailures)
			scenario(tool+"-resize"+version, deploy, manual, chartUser.resize)
			scenario(tool+"-blocks"+version, deploy, manual, chartUser.runTheRemainingBlocks)
		}
		scenario(tool+"-upgrade", deploy, current, chartUser.upgradeTheFirstChart)
		scenario(tool+"-one-node", deploy, current, chartUser.installOnOneNode)
		scenario(tool+"-auth", deploy, current, chartUser.protectAnOpenCluster)
		scenario(tool+"-repair", deploy, current, chartUser.refuseAndRepairSettings)
		scenario(tool+"-latest", deploy, current, chartUser.returnFromTheLatestBackup)
		scenario(tool+"-pinned", deploy, current, chartUser.foundWithTheReleasedImage)
	}
	scenario("manifest", asHelm, current, chartUser.takeOverTheManifest)
	scenario("subchart", asHelm, current, chartUser.restoreAnArchiveInASubchart)
	scenario("choices", asHelm, current, chartUser.chooseAfterTheLossOfEveryClaim)
	scenario("causes", asHelm, current, chartUser.learnWhyAnInstallationFails)
	scenario("apart", asHelm, current, chartUser.stayApartUnderALimitRange)
	scenario("apply", asHelm, current, chartUser.applyRenderedHooks)
	scenario("policy", asHelm, current, chartUser.keepOwnPoliciesInForce)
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

func (u chartUser) surviveFailures() {
	u.addNeighbour()
	u = u.release("etcd", 3, secureValues+"storage: {size: 1024Gi, className: }")
	deployed := u.begin(u.deploy)
	u.await("kubectl get pod/$NAME-0")
	u.createSecrets() // later, as an issuer would
	u.wantAuthentication()
	deployed()
	u.put("kept")
	u.want("kept")
	u.keeps(threeMembers, u.deploy)
	u.await("kubectl get pdb/etcd -o jsonpath={.status.expectedPods} | grep -x 3")
	u.shell("kubectl delete statefulset/apisix-etcd --cascade=foreground")

	u.drainEachNode("kept")
	u.replace(0, "kept")
	u.loseTwoClaims()
	u.shell(u.commands("Lost quorum"))

	const unchecked = "flags: [--skip-hash-check]"
	if u.deploy == asHelm {
		u = u.release("restored", 3, secureValues+"restore: {from: /var/lib/sluice/snapshot.db, "+unchecked+"}")
		u.shell(u.commands("Restore or move a cluster"))
	} else {
		u.shell("cp snapshot.db " + u.claim("source", "ReadWriteOnce"))
		u = u.release("restored", 3, secureValues+"restore: {claim: source, from: /restore/snapshot.db, "+unchecked+"}")
		u.shell(u.deploy)
	}
	u.wantAuthentication()
	u.want("kept")
	u.put("newer")
	u.keeps(threeMembers+" pvc/data-etcd-1", u.deploy)
	u.replace(0, "newer")
}

func (u chartUser) addNeighbour() {
	u.shell("kubectl create -f $CHART/../testdata/neighbour.yaml")
	u.await("kubectl get pod/apisix-etcd-0 -o jsonpath={.status.podIP} | grep .")
}

// wantAuthentication checks the first response to a client without the password.
func (u chartUser) wantAuthentication() {
	u.t.Helper()
	anonymous := "kubectl exec $NAME-0 -- env -u ETCDCTL_USER -u ETCDCTL_PASSWORD " + u.programs["etcdctl"]
	response := u.await(anonymous + " get key 2>error || grep -E 'permission denied|user name is empty' error")
	wantText(u.t, "the response without a password", response, "etcdserver:")
}

// drainEachNode adds the taint that the node controller would.
func (u chartUser) drainEachNode(value string) {
	for i := range 3 {
		node := fmt.Sprint(u.namespace, "-", i)
		u.shell("kubectl taint node " + node + " node.kubernetes.io/unschedulable:NoSchedule\n" +
			"kubectl drain --delete-emptydir-data " + node)
		u.await("kubectl get pods -o jsonpath={..message} | grep -E 'anti-affinity|topology spread'")
		u.put(value)
		u.shell("kubectl taint node " + node + " node.kubernetes.io/unschedulable-; kubectl uncordon " + node)
		u.want(value)
	}
}

func (u chartUser) replace(ordinal int, value string) {
	u.t.Helper()
	pod := fmt.Sprintf("POD=$NAME-%d\n", ordinal)
	member := pod + `kubectl exec $POD -- etcdctl member list | grep ", $POD," | cut -d, -f1`
	old := u.await(member)
	u.shell(pod + u.commands("Replace a member"))
	u.want(value)
	if u.await(member) == old {
		u.t.Fatalf("the emptied member still has the ID %s", old)
	}
}

// loseTwoClaims lets two empty members start before the survivor. They must not found a cluster.
func (u chartUser) loseTwoClaims() {
	u.shell(`kill -STOP $(cat pods/$POD/sluice.pid)
		kubectl delete pvc/data-$NAME-{0,2} pod/$NAME-{0,2}`)
	u.await("for pod in $NAME-{0,2}; do kubectl logs $pod | grep 'waiting to found or join' | grep $POD; done")
	const put = "kubectl exec $NAME-0 -- etcdctl put key diverged --command-timeout=2s"
	u.refused("Error", put)
	u.shell("kill -CONT $(cat pods/$POD/sluice.pid)")
	u.refused("Error", put)
}

func (u chartUser) resize() {
	u.createSecrets()
	scale := func(count int) {
		u = u.release("store", count, secureValues+"shareNodes: true")
		u.shell(u.deploy)
	}
	scale(1)
	u.put("kept")
	for _, count := range []int{3, 5} {
		scale(count)
		u.want("kept")
	}
	if u.deploy == asHelm {
		u.refused("set shareNodes", asHelm+" --set shareNodes=false")
	}
	u.count = 3
	u.await(`[ -z "$(exec 2>&1; ` + u.commands("Shrink") + `)" ]`)
	scale(3)
	u.want("kept")

	u.shell(asHelm + " --set replicaCount=1,hooks=false") // without removing the members
	u.shell("kubectl wait --for=delete --timeout=10m pod/$NAME-{1,2}")
	scale(3)
	u.want("kept")
}

// firstChartRelease returns an index of releases.All.
func firstChartRelease() int {
	return slices.IndexFunc(releases.All(), func(r releases.Release) bool { return r.Version == "0.6.0" })
}

func (u chartUser) onOldCluster(old *process.Daemon, args ...string) {
	run(u.t, u.root, nil, u.programs["etcdctl"],
		append(args, "--endpoints="+old.Client, "--dial-timeout=1m", "--command-timeout=1m")...)
}

// Under Argo CD, that chart could neither restore nor enable authentication.
func (u chartUser) upgradeTheFirstChart() {
	u.shell("git -C $CHART/../.. -c safe.directory='*' archive " + releases.All()[firstChartRelease()].Commit +
		" deploy/chart | tar -x")
	const released = " $NAME deploy/chart -f $NAME.yaml --set image.tag=older"
	restart := u.commands("Change a value")
	if u.deploy == asHelm {
		old := testkit.StartMember(u.t, "--bcrypt-cost=4")
		u.onOldCluster(old, "user", "add", "root", "--new-user-password=pass: word\n") // the hook cannot retry this
		u.onOldCluster(old, "snapshot", "save", u.claim("source", "ReadWriteOnce")+"/db")
		u.createSecrets()
		u = u.release("etcd", 3, "auth: {rootSecret: root}\nrestore: {claim: source, from: /restore/db, token: first}")
		u.shell("helm install" + released + ",auth.createRoot=false; kubectl delete pvc/source")
		u.put("kept")
		u.keeps(threeMembers, "helm upgrade $NAME $CHART --reuse-values --wait --wait-for-jobs")
		u.shell("kubectl delete pod/$NAME-2") // the new chart with the old image
	} else {
		u = u.release("etcd", 3, "")
		u.shell("helm template --no-hooks" + released + " | kubectl apply -f -")
		u.put("kept")
		u.shell("kubectl create configmap $NAME-founded --from-literal=ETCD_INITIAL_CLUSTER_STATE=existing")
	}
	u.want("kept")
	u.addNeighbour()
	u.keepsDuring(threeMembers, u.deploy, u.deployWithoutOutage)
	u.shell("kill -KILL $(cat pods/$POD/sluice.pid)") // the old pod reads the new ConfigMap
	u.await("kubectl exec $POD -- etcdctl get key")
	u.want("kept")

	u.hastyStops.Store(0)
	u.keeps("pvc/data-$NAME-{0,1,2}", restart)
	if n := u.hastyStops.Load(); n > 0 {
		u.t.Errorf("%d members were stopped while another was down", n)
	}
	u.want("kept")
	u.replace(0, "kept")
	if u.deploy == asHelm {
		u.wantAuthentication()
	}
	u.wantNoSecondFounding()
	if u.deploy == asArgoCD { // the other release would need its source again
		u.shell("kubectl delete configmap/$NAME-founded pod/$NAME-{0,1,2}")
		u.want("")
	}
}

// loseEveryClaim stops all members first, because a survivor would replace the others.
func (u chartUser) loseEveryClaim() {
	u.shell(`kubectl scale statefulset/$NAME --replicas=0
		kubectl delete $(seq -f pvc/data-$NAME-%g 0 $((COUNT - 1)))
		kubectl scale statefulset/$NAME --replicas=$COUNT`)
}

func (u chartUser) wantNoSecondFounding() {
	u.loseEveryClaim()
	u.await("for pod in $NAME-{0,1,2}; do kubectl logs $pod | grep 'says that the cluster exists'; done")
	u.refused("Error", "kubectl exec $NAME-0 -- etcdctl put key diverged --command-timeout=3s")
}

// deployWithoutOutage checks that no member leaves the client Service while its selector drops the neighbour.
func (u chartUser) deployWithoutOutage() {
	done := make(chan error, 1)
	go func() {
		_, err := u.try(u.t.Context(), u.deploy)
		done <- err
	}()
	wait.For(u.t, "the new selector", func() bool {
		served := u.endpoints()
		for i := range u.count {
			if !slices.Contains(served, fmt.Sprintf("%s-%d ready=true", u.name, i)) {
				u.t.Fatalf("during the upgrade, the Service has only %q", served)
			}
		}
		return len(done) > 0 && len(served) == u.count
	})
	must(u.t, <-done)
}

func (u chartUser) takeOverTheManifest() {
	u = u.release("sluice", 3, "")
	const apply = "kubectl apply -f $CHART/../"
	u.shell(apply + releasedManifest)
	u.put("kept")
	u.want("kept")
	u.keeps(threeMembers, apply+"kubernetes.yaml")
	u.refused("choose values that match", asHelm+" --take-ownership --set replicaCount=5")
	u.refused("pre-install", asHelm+" --take-ownership --set settings.election-timeout=100")
	u.keeps(threeMembers, u.commands("Take over kubernetes.yaml"))
	u.want("kept")
	for value, message := range map[string]string{
		"tls.peerSecret=peer":                "cannot change",
		"tls.clientSecret=client":            "cannot change",
		"tls.clientCertAuth=false":           "cannot change",
		"settings.peer-cert-allowed-cn=peer": "cannot change",
		"backups.claim=mistyped":             "does not exist",
		"backups.claim=data-sluice-0":        "ReadWriteMany",
		"auth.rootSecret=root,hooks=false":   "does not protect",
		"restore.from=/var/lib/sluice/db":    "has no effect",
	} {
		u.refused(message, asHelm+" --set "+value)
	}

	backups := u.claim("backups", "ReadWriteMany")
	u.shell(asHelm + " --force-conflicts --set updateStrategy.type=RollingUpdate," +
		"backups.claim=backups,backups.interval=1s\n" +
		"kubectl rollout status statefulset/$NAME")
	u.await("ls " + backups + "/*.db")
	u.want("kept")

	u.shell("helm uninstall $NAME; kubectl wait --for=delete --timeout=10m pod/$NAME-{0,1,2}")
	u.refused("has no effect", asHelm+" --set restore.from=/var/lib/sluice/db")
	u.shell(asHelm)
	u.want("kept")
	u.shell("helm uninstall $NAME; kubectl delete configmap/$NAME")
	u.refused("another StatefulSet", asHelm)
}

// The subchart has a version as Flux writes it, and the namespace a quota.
func (u chartUser) restoreAnArchiveInASubchart() {
	identity, err := age.GenerateX25519Identity()
	must(u.t, err)
	write(u.t, filepath.Join(u.root, "identity"), identity.String())
	archive := u.claim("source", "ReadWriteOnce")
	old := testkit.StartMember(u.t, "--archive-url="+archive, "--archive-recipient="+identity.Recipient().String())
	u.onOldCluster(old, "put", "key", "archived")
	u.await(u.programs["sluice"] + " restore " + archive + " --identity identity --to-revision 2 --data-dir first")
	u.onOldCluster(old, "put", "key", "mistake")
	u.await(u.programs["sluice"] + " restore " + archive + " --identity identity --to-revision 3")
	old.Kill()

	u = u.release("app-sluice", 1, `enabled: true
fullnameOverride: app-sluice
serviceAccountName: store
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
restore: {claim: source, from: /restore, identitySecret: age, flags: [--to-revision=2]}`)
	write(u.t, filepath.Join(u.root, "app/Chart.yaml"),
		`{apiVersion: v2, name: app, version: 1.0.0,
  dependencies: [{name: sluice, version: "*", condition: sluice.enabled}]}`)
	write(u.t, filepath.Join(u.root, "app/templates/own.yaml"),
		"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: app}")
	u.shell(`helm package $CHART --version 1.0.0+4fda46fd8c4e -d app/charts
		{ echo sluice:; sed 's/^/  /' $NAME.yaml; } >values.yaml
		kubectl create quota all --hard=requests.cpu=9,limits.cpu=9,requests.memory=9Gi,limits.memory=9Gi
		helm install app ./app --set sluice.enabled=false`)
	u.refused("not found", "kubectl get statefulset/$NAME")
	u.await("kubectl get quota/all -o jsonpath={.status.used} | grep cpu")
	upgraded := u.begin("helm upgrade app ./app -f values.yaml")
	u.await("kubectl logs $NAME-0 | grep 'identity: no such file'")
	u.shell("kubectl create secret generic age --from-file=identity; kubectl delete pod/$NAME-0")
	upgraded()
	u.want("archived")
	u.await("helm test app")
	const query = "kubectl get pod/$NAME-0 -o 'jsonpath={..serviceAccountName}{..runAsUser}{..runAsGroup}{..fsGroup}'"
	if got := u.shell(query); got != "store" {
		u.t.Errorf("the pod's account and IDs are %q, want only the account", got)
	}
	wantText(u.t, "the doctor", u.shell("POD=$NAME-0\n"+u.commands("Inspect a volume")), "in use")
}
