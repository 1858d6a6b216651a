//go:build integration || long

package deploy

import (
	"fmt"
	"strings"

	"sluice/tests/testkit/releases"
)

func (u chartUser) installOnOneNode() {
	u.shell("kubectl delete node " + u.namespace + "-{1,2}")
	u = u.installAsPrinted()
	if u.deploy == asHelm {
		u.await("helm test $NAME --filter name=$NAME-test | grep 'Phase: *Succeeded'")
		wantText(u.t, "the notes", u.shell("helm upgrade $NAME $CHART --reuse-values"), "shareNodes=true")
	}
}

// The Secret's password ends with a newline.
func (u chartUser) protectAnOpenCluster() {
	u.createSecrets()
	for i, c := range []struct{ hasRoot, createRoot bool }{{false, true}, {true, true}, {true, false}} {
		name := fmt.Sprint("open", i)
		u = u.release(name, 1, "")
		u.shell(u.deploy)
		u.put("kept")
		if c.hasRoot {
			u.shell(`kubectl exec $NAME-0 -- etcdctl user add root --new-user-password=$'pass: word\n'`)
		}
		auth := fmt.Sprintf("auth: {rootSecret: root, createRoot: %t}\n", c.createRoot)
		u = u.release(name, 1, auth)
		if u.deploy == asArgoCD { // it cannot see that the cluster exists
			u.refused("already exists, set only trustedNetwork", u.deploy)
			u = u.release(name, 1, auth+"trustedNetwork: true")
		}
		if u.deploy == asHelm && i == 0 {
			u.refused("open0-test", asHelm+" --no-hooks; helm test $NAME")
			u.shell("kubectl logs $NAME-test | grep 'authentication is off'")
		}
		u.shell(u.deploy)
		u.wantAuthentication()
		u.shell(u.commands("Change a value"))
		u.want("kept")
		if u.deploy == asHelm {
			u.await("helm test $NAME")
		}
		u = u.release(name, 1, "") // as for a user who manages authentication without the chart
		u.shell(u.deploy)
		u.wantAuthentication()
		u.uninstall()
	}
}

func (u chartUser) refuseAndRepairSettings() {
	const (
		invalid  = asHelm + " --set settings.election-timeout=100"
		crashTwo = "kill -KILL $(cat pods/$NAME-{1,2}/sluice.pid)"
	)
	u.createSecrets()
	u = u.release("store", 3, authValues+"settings: {audit-log: /var/lib/sluice/audit, quota-backend-bytes: 1048576}")
	u.shell(u.deploy)
	u.put("kept")
	u.want("kept")
	u.refused("hooks failed", invalid+" --wait --rollback-on-failure")
	u.shell(crashTwo)
	u.want("kept")

	u.await("! head -c 600000 /dev/zero | kubectl exec -i $NAME-0 -- etcdctl put large 2>error && grep space error")
	u.shell(u.deploy) // an alarm must not keep the user from raising the quota

	u.shell(asHelm + " --set hooks=false,resources.requests.cpu=100,resources.limits.cpu=100")
	u.shell("kubectl delete pod/$NAME-{0,1,2}")
	u.await(`[ -z "$(kubectl get statefulset/$NAME -o jsonpath={.status.readyReplicas})" ]`)
	notes := u.shell(asHelm + " --rollback-on-failure")
	if u.deploy == asHelm {
		wantText(u.t, "the notes", notes, "has not checked that the cluster serves")
		u.refused("hooks failed", asHelm+" --timeout 10s") // it changes nothing, so it is no repair
	}
	u.shell("kubectl delete pod/$NAME-{0,1,2}")
	u.shell(u.deploy)
	u.want("kept")
}

func (u chartUser) returnFromTheLatestBackup() {
	u.createSecrets()
	backups := u.claim("backups", "ReadWriteMany")
	u = u.release("store", 3, secureValues+"backups: {claim: backups, interval: 1s}\nrestore: {from: latest}")
	u.shell(u.deploy)
	for _, value := range []string{"first-life", "second-life"} {
		u.put(value)
		u.await("grep -l " + value + " " + backups + "/*.db")
		u.loseEveryClaim()
		u.wantAuthentication()
		u.want(value)
	}
	u.keeps(threeMembers, u.deploy)
}

func (u chartUser) chooseAfterTheLossOfEveryClaim() {
	backups := u.claim("backups", "ReadWriteMany")
	for _, from := range []string{"latest", "none"} {
		u = u.release("store", 3, "backups: {claim: backups, interval: 1s}")
		u.shell(u.deploy + "\nkubectl delete --ignore-not-found pod/$NAME-{0,1,2}")
		u.put("saved-for-" + from)
		u.await("grep -l saved-for-" + from + " " + backups + "/*.db")
		u.loseEveryClaim()
		u.await("kubectl logs $NAME-0 | grep 'instead of founding an empty cluster'")
		u.shell(u.deploy + " --set restore.from=" + from + "\nkubectl delete pod/$NAME-{0,1,2}")
		u.want(map[string]string{"latest": "saved-for-latest", "none": ""}[from])
	}
}

func (u chartUser) foundWithTheReleasedImage() {
	u = u.release("pinned", 1, "image: {tag: "+releases.Latest().Version+"}")
	u.shell(u.deploy + "; kubectl exec $NAME-0 -- etcdctl put key kept")
	u.refused("this chart needs", asHelm+" --set image.tag=0.8.0")
	u.shell(u.commands("Change a value"))
	u.want("kept")
	u.loseEveryClaim()
	u.want("")
}

func (u chartUser) learnWhyAnInstallationFails() {
	u = u.release("invalid", 1, "settings: {election-timeout: 100}")
	u.refused("invalid-check", asHelm)
	u.shell("grep error.*election-timeout pods/$NAME-check/check.log")
	u.uninstall()

	u = u.release("missing", 1, "restore: {from: /missing.db}")
	u.refused("post-install", asHelm+" --timeout 10s")
	u.uninstall()

	u.shell("kubectl taint node " + u.namespace + "-{1,2} control-plane:NoSchedule")
	u = u.release("crowded", 3, "")
	u.refused("crowded-quorum", asHelm+" --timeout 20s")
	u.await("kubectl logs $NAME-quorum | grep shareNodes=true; kubectl logs $NAME-quorum | grep 'for a response from'")
	u = u.release("crowded", 3, "shareNodes: true")
	u.shell(asHelm + "; kubectl delete pod -l app.kubernetes.io/instance=$NAME; " + asHelm)
	u.shell("kubectl exec $NAME-0 -- etcdctl put key first")
}

// kubectl takes the hooks for ordinary pods.
func (u chartUser) applyRenderedHooks() {
	for _, capacity := range []int{256, 256, 512} {
		u = u.release("store", 1, fmt.Sprintf("settings: {mailbox-watch: %d}", capacity))
		u.shell("helm template $NAME $CHART -f $NAME.yaml | kubectl apply -f -")
		u.put("kept")
	}
	u.want("kept")
	u = u.release("plain", 1, "hooks: false")
	u.shell("helm template --skip-tests $NAME $CHART -f $NAME.yaml | kubectl apply -f -")
	u.put("kept")
	u.shell("kubectl wait --for=condition=Ready --timeout=1m pod -l app.kubernetes.io/instance=$NAME")

	u.name, u.count = "sluice", 3
	u.shell("kubectl apply -f $CHART/../kubernetes.yaml")
	u.put("kept")
	u.want("kept")
	u.shell("kubectl set env statefulset/$NAME ETCD_INITIAL_CLUSTER_STATE=existing") // as "Rolling back" says
	u.shell("kubectl set image statefulset/$NAME sluice=localhost/sluice:older; kubectl delete pod/$POD")
	u.want("kept")
	u.shell("sed s/#ETCD_INITIAL/ETCD_INITIAL/ $CHART/../kubernetes.yaml | kubectl apply -f -")
	u.wantNoSecondFounding()
}

// Chart 0.7.0 required a node for each member by default, and had no hooks.
func (u chartUser) stayApartUnderALimitRange() {
	must(u.t, create(u.api, u.path("limitranges"), `{apiVersion: v1, kind: LimitRange, metadata: {name: usual},
  spec: {limits: [{type: Container, min: {cpu: 50m, memory: 64Mi}, maxLimitRequestRatio: {cpu: 10, memory: 2}}]}}`))
	u.shell("git -C $CHART/../.. -c safe.directory='*' archive " + releases.All()[firstChartRelease()+1].Commit +
		" deploy/chart | tar -x")
	u = u.release("store", 3, "")
	u.shell("helm install $NAME deploy/chart -f $NAME.yaml")
	u.put("kept")
	u.shell("helm upgrade $NAME $CHART --reuse-values; helm test $NAME")
	u.shell(u.commands("Change a value"))

	node := u.shell("kubectl get pod/$POD -o jsonpath={.spec.nodeName}")
	u.shell("kubectl delete pod -l app.kubernetes.io/component=tool\n" +
		"kubectl drain --delete-emptydir-data " + node + "; kubectl delete node " + node)
	u.await("kubectl get pod/$POD -o jsonpath={..message} | grep '0/.* nodes' | grep anti-affinity | grep -v unschedulable")

	u.addNode(u.t, u.namespace, 3)
	u.want("kept")
	wantText(u.t, "the member's node", u.shell("kubectl get pod/$POD -o jsonpath={.spec.nodeName}"), u.namespace+"-3")

	u.shell(asHelm + " --set shareNodes=true")
	spec := u.shell("kubectl get statefulset/$NAME -o jsonpath={.spec.template.spec.affinity}")
	if strings.Contains(spec, "requiredDuringScheduling") {
		u.t.Errorf("shareNodes=true has kept the required term:\n%s", spec)
	}
}
