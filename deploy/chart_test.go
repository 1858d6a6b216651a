//go:build integration || long

package deploy

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

const (
	releasedManifest = "testdata/kubernetes-0.5.0.yaml"
	allValues        = "testdata/all-values.yaml"
	withImage        = "--set=image.repository=localhost/sluice"

	manifestHeader = `# Generated from deploy/chart by go generate ./deploy.
# Three members, for any namespace. Set the image, then: kubectl apply -f deploy/kubernetes.yaml
# It has no TLS, compaction or backups: see the comments in the ConfigMap, and "Kubernetes" in docs/production.md.

`
	apartHint = `          # In production, uncomment this. Without it, a deleted node's member can move to another member's node.
          #requiredDuringSchedulingIgnoredDuringExecution:
          #- topologyKey: kubernetes.io/hostname
          #  labelSelector: {matchLabels: {app.kubernetes.io/name: sluice}}
`
)

// noCluster keeps Helm away from the developer's cluster.
var noCluster = []string{"KUBECONFIG=" + os.DevNull}

func render(t *testing.T, args ...string) string {
	t.Helper()
	needTools(t, "helm")
	args = append([]string{"template", "sluice", "chart", "-n", namespace, withImage}, args...)
	return strings.TrimPrefix(run(t, ".", noCluster, "helm", args...), "---\n") + "\n"
}

func TestGeneratedManifestIsCurrent(t *testing.T) {
	text := render(t, "--no-hooks", "--set=settings.auto-compaction-retention=null,settings.auto-defrag=null")
	helmOnly := regexp.MustCompile(`(?m)^ *(# Source:|annotations:|helm.sh/|sluice/|` +
		`app.kubernetes.io/(instance|version|managed-by)).*\n|^ *\n|^.*sluice-founded.*\n`)
	text = strings.ReplaceAll(helmOnly.ReplaceAllString(text, ""),
		"\ndata:\n", "\ndata:\n"+string(read(t, "testdata/kubernetes-hints.txt")))
	// The manifest is customized with patches, and SLUICE_PREFER_AUTO would silently undo one that sets "existing".
	text = regexp.MustCompile(`existing}\n.*SLUICE_PREFER_AUTO.*`).ReplaceAllString(text,
		`auto} # an image up to 0.6.0 needs "existing", or "new" for the first start`)
	text = strings.Replace(text, "        podAntiAffinity:\n", "        podAntiAffinity:\n"+apartHint, 1)
	wantGenerated(t, "kubernetes.yaml", manifestHeader+text)
}

func TestChartHooksAreBoundedPodsThatCanBeRepeated(t *testing.T) {
	hooks := 0
	for _, o := range parseManifest(t, render(t, "-f", allValues)) {
		if !strings.Contains(o.text, "helm.sh/hook:") {
			continue
		}
		hooks++
		wantText(t, o.Metadata.Name, o.text, "kind: Pod\n", "activeDeadlineSeconds", "before-hook-creation",
			"terminationGracePeriodSeconds: 0")
		if strings.Contains(o.text, "claimName") || strings.Contains(o.text, "tier") {
			t.Errorf("%s holds a claim, or has a label that the members repel", o.Metadata.Name)
		}
	}
	if hooks != 3 {
		t.Errorf("the chart has %d hooks, want the check, the wait and the test", hooks)
	}
}

// Argo CD runs such a hook before it creates any other object of the application.
func TestChartHookBeforeAChangeNeedsNoOtherObject(t *testing.T) {
	check := []string{"-f", allValues, "-s", "templates/check.yaml"}
	wantText(t, "with an account", render(t, check...), "post-upgrade")
	text := render(t, append(check, "--set=serviceAccountName=,imagePullSecrets=null")...)
	wantText(t, "without an account", text, "pre-upgrade", "ETCD_MAILBOX_PROPOSE")
	if other := regexp.MustCompile(`secret|configMap|/etc/`).FindString(text); other != "" {
		t.Errorf("it needs %s:\n%s", other, text)
	}
}

func TestChartRendersOrdinaryValues(t *testing.T) {
	for value, want := range map[string]string{
		"replicaCount=5":                    "replicas: 5",
		"toolResources.requests.cpu=1m":     `resources: {"requests":{"cpu":"1m"}}`,
		"storage.size=1.5Ti":                "storage: 1.5Ti",
		"image.repository=host:5000/a":      `"host:5000/a"`,
		"image.repository=a@sha256:1":       `"a@sha256:1"`,
		"fullnameOverride=store":            "store-2=http://store-2.store.",
		"initialClusterState=existing":      "STATE, value: existing",
		"updateStrategy.type=RollingUpdate": "sluice/settings",
	} {
		wantText(t, value, render(t, "--set-string", value), want)
	}
	wantText(t, allValues, parseManifest(t, render(t, "-f", allValues)).object("StatefulSet").text,
		"tier: store", "AWS_CA_BUNDLE", "mountPath: /etc/ca", "name: private-ca", "nodeAffinity:", "topologyKey: rack")
}

func TestChartClosesThePeerPortIfClientsNeedCredentials(t *testing.T) {
	type port struct {
		Protocol      string
		Port, EndPort int
	}
	var policy struct {
		Spec struct {
			Ingress []struct {
				From  []json.RawMessage
				Ports []port
			}
		}
	}
	text := render(t, "--set=auth.rootSecret=root,trustedNetwork=true", "-s", "templates/networkpolicy.yaml")
	testkit.Check(t, yaml.Unmarshal([]byte(text), &policy))
	for number, want := range map[int]bool{2379: true, 2380: false, 2381: true, 15090: true} {
		covers := func(p port) bool { return p.Protocol == "" && p.Port <= number && number <= max(p.Port, p.EndPort) }
		open := false
		for _, rule := range policy.Spec.Ingress {
			open = open || rule.From == nil && (rule.Ports == nil || slices.ContainsFunc(rule.Ports, covers))
		}
		if open != want {
			t.Errorf("port %d is open to everybody: %t", number, open)
		}
	}
	text = render(t, "--set=tls.clientSecret=client,tls.peerSecret=peer,networkPolicy.openOtherPorts=false",
		"-s", "templates/networkpolicy.yaml")
	policy.Spec.Ingress = nil
	testkit.Check(t, yaml.Unmarshal([]byte(text), &policy))
	if rules := policy.Spec.Ingress; len(rules) != 1 || rules[0].From == nil || rules[0].Ports != nil {
		t.Errorf("want only the members' rule, got:\n%s", text)
	}
	for values, want := range map[string]bool{
		"tls.clientSecret=client":                               true,
		"networkPolicy.protectPeers=true":                       true,
		"auth.rootSecret=root,networkPolicy.protectPeers=false": false,
		// A policy of the user's may be the only protection of these.
		"tls.clientSecret=client,tls.clientCertAuth=false": false,
		"replicaCount=3": false,
	} {
		if strings.Contains(render(t, "--set=trustedNetwork=true,"+values), "kind: NetworkPolicy") != want {
			t.Errorf("%s: want a policy: %t", values, want)
		}
	}
}

func TestChartLeavesAChosenStateAlone(t *testing.T) {
	for state, want := range map[string]bool{"": true, "existing": false, "new": false} {
		if got := strings.Contains(render(t, "--set=initialClusterState="+state), "SLUICE_PREFER_AUTO"); got != want {
			t.Errorf("state %q: prefers auto: %v", state, got)
		}
	}
	text := render(t, "--set=extraEnv[0].name=ETCD_INITIAL_CLUSTER_STATE,extraEnv[0].value=existing")
	if strings.Contains(text, "SLUICE_PREFER_AUTO") {
		t.Error("auto overrides the state in extraEnv")
	}
}

// renderSubchart renders the release app of a parent chart with these values of its own.
func renderSubchart(t *testing.T, values string) string {
	needTools(t, "helm")
	parent := t.TempDir()
	testkit.Check(t, os.CopyFS(filepath.Join(parent, "charts/sluice"), os.DirFS("chart")))
	testkit.Check(t, os.WriteFile(filepath.Join(parent, "Chart.yaml"),
		[]byte("{apiVersion: v2, name: parent, version: 1.0.0}"), 0o600))
	testkit.Check(t, os.WriteFile(filepath.Join(parent, "values.yaml"),
		[]byte("sluice: {image: {repository: a}, "+values+"}"), 0o600))
	return run(t, parent, noCluster, "helm", "template", "app", ".")
}

// Under another name, an upgraded subchart would start an empty cluster beside its old claims.
func TestSubchartIsNamedAfterItsRelease(t *testing.T) {
	wantText(t, "the subchart", renderSubchart(t, ""), "kind: StatefulSet\nmetadata:\n  name: app\n")
}

// Helm ignores a null in the parent's own values.
func TestParentChartRemovesDefaultsWithEmptyValues(t *testing.T) {
	text := renderSubchart(t, `settings: {auto-compaction-retention: ""},
  podSecurityContext: {runAsUser: "", runAsGroup: "", fsGroup: ""}`)
	if left := regexp.MustCompile(`RETENTION|runAsUser|runAsGroup|fsGroup:`).FindString(text); left != "" {
		t.Errorf("%s is still set", left)
	}
}

func TestChartPassesLint(t *testing.T) {
	needTools(t, "helm")
	for _, values := range []string{"chart/values.yaml", allValues} {
		run(t, ".", noCluster, "helm", "lint", "--strict", "chart", withImage, "-f", values)
	}
}

func TestChartRefusesMistakenValues(t *testing.T) {
	needTools(t, "helm")
	for value, want := range map[string]string{
		"replicas=3":                             "'replicas' not allowed",
		"replicaCount=2":                         "one of 1, 3, 5",
		"tls.secret=x":                           "'secret' not allowed",
		"image.repository=":                      "set image.repository",
		"image.tag=0.6.0":                        "this chart needs",
		"image.tag=v0.8.0-arm64":                 "names Sluice 0.8.0",
		"archive.url=/tmp":                       "does not match",
		"settings.mailbox-propse=1":              "is unknown",
		"settings.force-new-cluster=true":        "managed by the chart",
		"settings.wal-dir=/tmp":                  "managed by the chart",
		"tls=null":                               "missing property 'tls'",
		"fullnameOverride=a.b":                   "no dot",
		"settings.initial-restore=/db":           "managed by the chart",
		"restore.claim=snapshot":                 "restore.from",
		"restore.from=latest":                    "archive.url or backups.claim",
		"archive.recipient=age1":                 "archive.url",
		"resources.limits.memory=2m":             "does not match",
		"settings.quota-backend-bytes=8":         "minimum",
		"settings.initial-cluster-state=new":     "managed by the chart",
		"settings.auto-compaction-mode=revision": "number of revisions",

		"initialClusterState=new,auth.rootSecret=root": "would ignore",
		"auth.rootSecret=root":                         "set tls.peerSecret",
		"tls.clientSecret=client":                      "set tls.peerSecret",
	} {
		cmd := exec.CommandContext(t.Context(), "helm", "template", "chart", withImage, "--set", value)
		cmd.Env = append(cmd.Environ(), noCluster...)
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: got %v, want %q:\n%s", value, err, want, out)
		}
	}
}

func TestChartValuesBecomeSettings(t *testing.T) {
	environ := parseManifest(t, render(t, "--no-hooks", "-f", allValues)).environ(4)
	wantText(t, "the environment", strings.Join(environ, "\n"),
		"ETCD_AUTO_COMPACTION_RETENTION=1h", "ETCD_AUTO_DEFRAG=true", "ETCD_QUOTA_BACKEND_BYTES=8589934592",
		"ETCD_MAILBOX_PROPOSE=4096", "ETCD_PRE_VOTE=false", "ETCD_ARCHIVE_URL=s3://bucket/new",
		"ETCD_DISTRIBUTED_TRACING_SAMPLING_RATE=1000000", "ETCD_DISTRIBUTED_TRACING_SERVICE_NAME=sluice-4",
		`ETCD_INITIAL_RESTORE_FLAGS=--identity=/etc/sluice/age/identity --to-revision=7`)
	takes(t, allValues, nil, environ)
}

func TestChartAlertsFollowTheOperatorsJob(t *testing.T) {
	needTools(t, "promtool")
	var rule struct{ Spec json.RawMessage }
	text := parseManifest(t, render(t, "-f", allValues)).object("PrometheusRule").text
	testkit.Check(t, yaml.Unmarshal([]byte(text), &rule))
	// The first alerts must fire once, although another release has the same series. promtool parses all of them.
	cases, _, _ := strings.Cut(string(read(t, eachAlert)), "  - name: SluiceQuotaNearlyFull")
	cases = strings.ReplaceAll(cases, `, job="etcd"`, "")
	cases = regexp.MustCompile(`(?m)^( +- \{series: '\w+\{)(.*\n)`).
		ReplaceAllString(cases, `${1}job="example/sluice", ${2}${1}job="example/other", ${2}`)
	dir := t.TempDir()
	testkit.Check(t, os.WriteFile(filepath.Join(dir, "alerts.yaml"), rule.Spec, 0o600))
	testkit.Check(t, os.WriteFile(filepath.Join(dir, eachAlert), []byte(cases), 0o600))
	run(t, dir, nil, "promtool", "test", "rules", eachAlert)
}

// The operator adds the label pod, with which the alerts would compare each member only with itself.
func TestChartTargetsDifferOnlyInTheirInstance(t *testing.T) {
	needTools(t, "promtool")
	var monitor struct {
		Spec struct {
			PodMetricsEndpoints []struct{ Relabelings json.RawMessage }
		}
	}
	text := parseManifest(t, render(t, "-f", allValues)).object("PodMonitor").text
	testkit.Check(t, yaml.Unmarshal([]byte(text), &monitor))
	rules := strings.NewReplacer("sourceLabels", "source_labels", "targetLabel", "target_label").
		Replace(string(monitor.Spec.PodMetricsEndpoints[0].Relabelings))
	dir := t.TempDir()
	testkit.Check(t, os.WriteFile(filepath.Join(dir, "config"),
		[]byte(`scrape_configs: [{job_name: a, relabel_configs: `+rules+
			`, static_configs: [{targets: [unused], labels: {pod: a-0, __meta_kubernetes_pod_name: a-0}}]}]`), 0o600))
	var targets []struct{ Labels map[string]string }
	wait.For(t, "promtool to list the target", func() bool { // it scrapes nothing
		out := run(t, dir, nil, "promtool", "check", "service-discovery", "--timeout=1s", "config", "a")
		testkit.Check(t, json.Unmarshal([]byte(out), &targets))
		return len(targets) > 0
	})
	if labels := targets[0].Labels; labels["instance"] != "a-0" || labels["pod"] != "" {
		t.Errorf("the target has the labels %v", labels)
	}
}
