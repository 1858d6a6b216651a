package guest

import (
	"testing"

	"sluice/internal/testkit"
)

func TestKubeletInstallsChangesAndRestoresTheChart(t *testing.T) {
	t.Parallel()
	startCluster(t).run(t, plainChartSteps(t)...)
}

func TestKubeletRecoversTheChartWithTLSAndAuthentication(t *testing.T) {
	t.Parallel()
	c, old := startCluster(t), testkit.Member(t, need(t, buildDir, "amd64/sluice"))
	testkit.Start(t, old)
	must(t, host(c.dir, `"$@" put key saved; "$@" snapshot save snapshot.db`,
		need(t, buildDir, "amd64/etcdctl"), "--endpoints="+old.Client, "--dial-timeout=1m", "--command-timeout=1m"))
	c.run(t, secureChartSteps(t)...)
}

func TestKubeletKeepsTheMembersThroughATakeover(t *testing.T) {
	t.Parallel()
	startCluster(t).run(t, takeoverSteps(t)...)
}

// chartCommands returns sections of the chart's README, in a shell that is set up for a release.
func chartCommands(t *testing.T, release string, headings ...string) string {
	t.Helper()
	return "\nNAME=" + release + " HEALTHY=$NAME-0 POD=$NAME-1" +
		blocksUnder(t, chartPage, append([]string{"Set up your shell"}, headings...)...)
}

func plainChartSteps(t *testing.T) []step {
	t.Helper()
	manual := func(headings ...string) string { return chartCommands(t, "sluice", headings...) }
	return []step{
		{"install, and put through the Service", `
			NAME=sluice
			helm install $NAME $CHART -f small.yaml --wait --timeout 15m
			all_ready
			await client sluice-0 --endpoints sluice-client.default.svc:2379 put key saved
			helm test $NAME
			all_have saved`},
		{"change a setting and turn on backups", manual() + `
			refused 'Move to another release' helm upgrade $NAME $CHART --reuse-values --set replicaCount=5
			refused sluice-check helm upgrade $NAME $CHART --reuse-values --set settings.mailbox-watch=many
			kubectl logs sluice-check | grep many
			refused sluice-check helm upgrade $NAME $CHART --reuse-values --set 'spreadOver={mistyped}' --timeout 10s
			kubectl wait --for=condition=PodScheduled=false --timeout=5m pod/sluice-check
			claim backups
			sed -i '/^settings:/a\  mailbox-watch: 512' $NAME.yaml
			echo 'backups: {claim: backups, interval: 10s}' >>$NAME.yaml` +
			blocksUnder(t, chartPage, "Change a value") + `
			for pod in $MEMBERS; do
				kubectl exec $pod -- sluice tune --data-dir /var/lib/sluice/data mailbox-watch | grep -w 512
			done
			all_have saved`},
		{"fetch a backup", manual() + `
			maintain backups
			await kubectl exec $NAME-maintenance -- sh -c 'ls /var/lib/sluice/*.db'` + manual("Fetch a backup") + `
			await client $HEALTHY put key lost
			all_have lost`},
		{"restore the backup", manual("Restore a cluster") + "all_have saved; echo $TOKEN >token"},
		{"a deleted pod does not restore again", manual() + `
			await client $HEALTHY put key newer
			kubectl delete pod/$POD
			all_have newer`},
		{"undo the restore", "TOKEN=$(cat token)" + manual("Undo a restore") + `
			all_have lost`},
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
			claim snapshot
			printf '%s\n' 'tls: {clientSecret: client, peerSecret: peer}' 'auth: {rootSecret: root}' |
				cat small.yaml - >secure.yaml` + manual("Move to another release") + `
			all_have saved
			helm test $NAME
			await client $HEALTHY auth status | grep 'Status: true'
			await client $HEALTHY put key moved`},
		{"replace a member", manual() + `
			await client $HEALTHY member list >members
			old=$(grep "//$POD\." members | cut -d, -f1)` + manual("Replace a member") + `
			all_have moved
			await client $HEALTHY member list >members
			grep "//$POD\." members | grep -v "^${old:?}"`},
		{"stop, diagnose and start the members", manual("Stop the members") +
			"{" + manual("A member does not start") + "} | grep 'Survivor rank'" + manual("Start the members") + `
			all_have moved`},
		{"recover from the loss of two volumes", manual() + "for POD in $NAME-{0,2}; do" +
			blocksUnder(t, chartPage, "A node or volume is lost") + "done" +
			manual("Stop the members", "Lost quorum", "Restore a cluster", "Clean up after a restore") + `
			maintain data-$POD
			kubectl exec $NAME-maintenance -- test ! -e /var/lib/sluice/before-$TOKEN -a -d /var/lib/sluice/data
			all_have moved`},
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
