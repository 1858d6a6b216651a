//go:build integration || long

package deploy

import (
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"sluice/tests/testkit"
	"sluice/tests/testkit/releases"
)

// chartManual is what a user of one version of the chart has: its README and a copy of its values.yaml. The chart
// that runs is always the current one.
type chartManual struct{ readme, values string }

func releasedChartManual(t *testing.T, r releases.Release) chartManual {
	return chartManual{
		readme: testkit.ReleasedFile(t, r, "deploy/chart/README.md"),
		values: testkit.ReleasedFile(t, r, "deploy/chart/values.yaml"),
	}
}

// wantBlocks notices a block of commands that no scenario runs.
func (m chartManual) wantBlocks(t *testing.T, run int) {
	t.Helper()
	if n := len(shellBlock.FindAllString(m.readme, -1)); n != run {
		t.Fatalf("the README has %d blocks of commands, but the scenarios run %d", n, run)
	}
}

// mergeValues merges YAML documents as Helm does. Later ones win.
func mergeValues(t *testing.T, documents ...string) string {
	merged := map[string]any{}
	for _, document := range documents {
		var values map[string]any
		must(t, yaml.Unmarshal([]byte(document), &values))
		mergeInto(merged, values)
	}
	text, err := yaml.Marshal(merged)
	must(t, err)
	return string(text)
}

func mergeInto(base, values map[string]any) {
	for key, value := range values {
		old, wasMap := base[key].(map[string]any)
		if nested, isMap := value.(map[string]any); wasMap && isMap {
			mergeInto(old, nested)
		} else {
			base[key] = value
		}
	}
}

// installAsPrinted runs the README's first command. The cluster must then take a put without a retry.
func (u chartUser) installAsPrinted() chartUser {
	u.name, u.count = "sluice", 3
	command := regexp.MustCompile(`(?m)^    helm install .*`).FindString(u.manual.readme)
	u.shell("ln -s $CHART/.. deploy\n" +
		strings.NewReplacer("REPOSITORY", "localhost/sluice", "TAG", "").Replace(command))
	if u.deploy == asArgoCD {
		u.shell("helm synced $NAME")
	}
	u.shell("kubectl exec $NAME-0 -- etcdctl put key first")
	u.want("first")
	return u
}

// uninstall also removes what Helm keeps.
func (u chartUser) uninstall() {
	u.shell(`helm uninstall $NAME
		kubectl delete pod,configmap -l app.kubernetes.io/instance=$NAME
		kubectl delete pvc -l app.kubernetes.io/name=$NAME`)
}

// takeOver returns a release with the data of a released manifest's cluster.
func (u chartUser) takeOver() chartUser {
	u = u.release("sluice", 3, "")
	u.shell("kubectl apply -f $CHART/../" + releasedManifest)
	u.put("kept")
	u.want("kept")
	u.keeps(threeMembers, u.commands("Take over kubernetes.yaml"))
	u.want("kept")
	return u
}

// runTheRemainingBlocks runs the blocks of the README that surviveFailures and resize leave out.
func (u chartUser) runTheRemainingBlocks() {
	u.installAsPrinted().uninstall()
	u = u.takeOver().release("sluice", 3, "settings: {mailbox-watch: 512}")
	u.shell(u.commands("Change a value"))
	u.want("kept")
	u.await("kubectl exec $POD -- sluice tune mailbox-watch | grep -w 512")
	wantText(u.t, "the doctor", u.shell(u.commands("Inspect a volume")), "in use")
	u.shell("kubectl exec $POD -- etcdctl snapshot save $PWD/snapshot.db")
	u.uninstall()
	u = u.release("moved", 1, "restore: {from: /var/lib/sluice/snapshot.db}")
	u.shell(u.commands("Restore or move a cluster"))
	u.want("kept")
}
