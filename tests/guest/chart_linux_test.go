//go:build integration || long

package guest

import (
	"testing"

	"sluice/tests/testkit"
)

func TestKubeletInstallsChangesAndRestoresTheChart(t *testing.T) {
	t.Parallel()
	startCluster(t).run(t, plainChartSteps(t)...)
}

func TestKubeletRecoversTheChartWithTLSAndAuthentication(t *testing.T) {
	t.Parallel()
	c, old := startCluster(t), testkit.Member(t, artifact(t, buildDir, "amd64/sluice"))
	testkit.Start(t, old)
	must(t, host(c.dir, `"$@" put key saved; "$@" snapshot save snapshot.db`,
		artifact(t, buildDir, "amd64/etcdctl"), "--endpoints="+old.Client, "--dial-timeout=1m", "--command-timeout=1m"))
	c.run(t, secureChartSteps(t)...)
}

func TestKubeletKeepsTheMembersThroughATakeover(t *testing.T) {
	t.Parallel()
	startCluster(t).run(t, takeoverSteps(t)...)
}

// chartCommands returns sections of the chart's README, with the variables of a release.
func chartCommands(t *testing.T, release string, headings ...string) string {
	t.Helper()
	return "\nNAME=" + release + " COUNT=3 POD=$NAME-1" + blocksUnder(t, chartPage, headings...)
}

func plainChartSteps(t *testing.T) []step {
	t.Helper()
	manual := func(headings ...string) string { return chartCommands(t, "sluice", headings...) }
	return []step{
		{"install one member with IDs like OpenShift's, and put through the Service", manual() + `
			echo 'podSecurityContext: {runAsUser: 1000680000, runAsGroup: null, fsGroup: 1000680000}' |
				cat small.yaml - >$NAME.yaml
			helm install $NAME $CHART -f $NAME.yaml --set replicaCount=1
			await kubectl wait --for=condition=Ready pod/$NAME-0
			await client $NAME-0 --endpoints sluice-client.default.svc:2379 put key saved`},
		{"grow", manual() + `
			helm upgrade $NAME $CHART -f $NAME.yaml
			all_have saved
			helm test $NAME`},
		{"change a setting and turn on backups", manual() + `
			claim backups
			sed -i 's/^settings: {/&mailbox-watch: 512, /' $NAME.yaml
			echo 'backups: {claim: backups, interval: 10s}' >>$NAME.yaml` + manual("Change a value") + `
			all_have saved
			for pod in $PODS; do
				kubectl exec $pod -- sluice tune --data-dir /var/lib/sluice/data mailbox-watch | grep -w 512
			done`},
		{"shrink", manual() + "COUNT=1; shrink() {" + blocksUnder(t, chartPage, "Shrink") + `}
			until shrink; has_voters 1; do sleep 2; done
			helm upgrade $NAME $CHART -f $NAME.yaml --set replicaCount=1
			await client $NAME-0 get key | grep saved`},
		{"restore a backup from a claim", manual() + `
			helm template $NAME $CHART -f $NAME.yaml -s templates/maintenance.yaml --set maintenance.claim=backups |
				kubectl create -f -
			file=$(await kubectl exec $NAME-maintenance -- sh -c 'cd /var/lib/sluice && ls -t *.db' | head -1)
			helm uninstall $NAME
			NAME=restored
			helm install $NAME $CHART -f sluice.yaml --set backups.claim=,restore.claim=backups,restore.from=/restore/$file
			all_have saved`},
	}
}

// secureChartSteps starts from snapshot.db, with TLS and authentication.
func secureChartSteps(t *testing.T) []step {
	t.Helper()
	manual := func(headings ...string) string { return chartCommands(t, "secure", headings...) }
	return []step{
		{"move to a release with TLS and a password", `
			for name in client peer; do kubectl create secret generic $name --from-file=$name; done
			kubectl create secret generic root --from-literal=password=secret
			printf '%s\n' 'tls: {clientSecret: client, peerSecret: peer}' 'auth: {rootSecret: root}' \
				'restore: {from: /var/lib/sluice/snapshot.db}' | cat small.yaml - >secure.yaml` + manual("Restore or move a cluster") + `
			all_have saved
			helm test $NAME
			await client $POD auth status | grep 'Status: true'
			await client $POD put key moved`},
		{"inspect a volume", "{" + manual("Inspect a volume") + "} | grep 'in use'"},
		{"replace a member", manual() + `
			old=$(await client $POD member list | grep "//$POD\." | cut -d, -f1)` + manual("Replace a member") + `
			all_have moved
			await client $POD member list | grep "//$POD\." | grep -v "^${old:?}"`},
		{"recover from the loss of two volumes", manual() + `
			kubectl delete pvc/data-$NAME-{0,2} pod/$NAME-{0,2}` + manual("Lost quorum") + `
			kubectl logs -f $NAME-maintenance -c doctor | grep 'Survivor rank'
			sed 's/^restore: {/&flags: [--skip-hash-check], /' secure.yaml >restored.yaml` +
			chartCommands(t, "restored", "Restore or move a cluster") + "all_have moved"},
	}
}

func takeoverSteps(t *testing.T) []step {
	t.Helper()
	return []step{
		{"take over the released manifest", `
			NAME=sluice
			sed 's|image: .*|image: localhost/sluice:test|; s|requests: {cpu.*|requests: {cpu: 100m, memory: 256Mi}|' \
				$CHART/../testdata/kubernetes-0.5.0.yaml | kubectl apply -f -
			all_ready
			await client sluice-0 put key kept
			kubectl get pod $NAME-{0,1,2} -o jsonpath={..containerID} >containers
			[ $(wc -w <containers) -ge 3 ]
			cp small.yaml sluice.yaml` + blocksUnder(t, chartPage, "Take over kubernetes.yaml")},
		{"an upgrade and a rollback restart no member", `
			NAME=sluice
			helm upgrade $NAME $CHART --force-conflicts --reuse-values --set resources.limits.memory=1Gi
			helm rollback $NAME
			all_have kept
			kubectl get pod $NAME-{0,1,2} -o jsonpath={..containerID} | cmp containers -`},
	}
}
