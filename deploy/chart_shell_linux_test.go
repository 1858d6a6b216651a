package deploy

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"sluice/bench/process"
)

// chartShell hands each kubectl command to the test through files. refused expects a command to fail with a message.
const chartShell = `kubectl() {
  if [ $1 = apply ]; then cat > applied; fi
  rm -f status; (IFS=$'\t'; echo -n "$*") > next; mv next request
  until [ -s status ]; do sleep 0.02; done
  cat response; return $(cat status)
}
refused() { if out=$("${@:2}" 2>&1); then return 1; fi; grep -F "$1" <<<"$out"; }
`

// helmUser follows the chart's README for one release.
type helmUser struct {
	*kubelet
	kubeconfig string
}

func newHelmUser(t *testing.T, api *process.APIServer, kubeconfig, name, values string) helmUser {
	u := helmUser{kubeconfig: kubeconfig, kubelet: &kubelet{
		t: t, api: api, name: name, root: t.TempDir(),
		addresses: map[string]string{}, members: map[string]*process.Daemon{},
	}}
	write(t, u.file(name+".yaml"), "image: {repository: localhost/sluice}\n"+values)
	return u
}

func (u helmUser) file(name string) string { return filepath.Join(u.root, name) }

func (u helmUser) commands(heading string) string {
	return commandsUnder(u.t, "../deploy/chart/README.md", heading, 1)[0]
}

// follow runs sections of the README in one shell.
func (u helmUser) follow(headings ...string) (output string) {
	u.t.Helper()
	var script strings.Builder
	for _, heading := range append([]string{"Set up your shell"}, headings...) {
		script.WriteString(u.commands(heading))
	}
	return u.shell(script.String())
}

// shell runs a script, and meanwhile acts as the kubelet and as kubectl.
func (u helmUser) shell(script string) (output string) {
	u.t.Helper()
	chart, err := filepath.Abs("chart")
	must(u.t, err)
	ctx, cancel := context.WithTimeout(u.t.Context(), 4*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-ec", chartShell+"trap 'echo $BASH_COMMAND: $out' ERR; set -E\n"+script)
	cmd.Dir, cmd.WaitDelay = u.root, time.Second
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + u.root, "KUBECONFIG=" + u.kubeconfig, "HELM_NAMESPACE=" + namespace,
		"CHART=" + chart, "NAME=" + u.name, "HEALTHY=" + u.name + "-0", "POD=" + u.name + "-1",
	}
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	done := make(chan error, 1)
	go func() { done <- cmd.Run() }()
	for {
		select {
		case err := <-done:
			if err != nil {
				u.t.Fatalf("%s\n%v\n%s", script, err, &out)
			}
			u.sync()
			return out.String()
		case <-time.After(50 * time.Millisecond):
			u.serve()
		}
	}
}

func (u helmUser) serve() {
	request, err := os.ReadFile(u.file("request"))
	u.sync()
	if err != nil {
		return
	}
	must(u.t, os.Remove(u.file("request")))
	// Commands see the pods' addresses, as in a real cluster.
	out, status := u.kubectl(strings.Split(string(request), "\t"))
	for host, address := range u.addresses {
		out = strings.ReplaceAll(out, address+",", host+",")
	}
	write(u.t, u.file("response"), out)
	write(u.t, u.file("status"), fmt.Sprint(status))
}

func (u helmUser) kubectl(args []string) (out string, status int) {
	maintenance := u.name + "-maintenance"
	switch args[0] {
	case "apply":
		must(u.t, create(u.api, corePath+"/pods?dryRun=All",
			strings.TrimPrefix(string(read(u.t, u.file("applied"))), "---\n")))
	case "exec":
		return u.exec(args[1], 0, args[3:]...)
	case "cp":
		return u.exec(maintenance, 0, strings.Fields(strings.Replace(strings.Join(args, " "), maintenance+":", "", 1))...)
	case "logs":
		out, _ = u.exec(maintenance, 1, u.pod(maintenance).Spec.Containers[1].Command...)
	case "scale":
		replicas := strings.TrimPrefix(args[2], "--replicas=")
		u.call(http.MethodPatch, setsPath+u.name+"/scale", `{"spec": {"replicas": `+replicas+"}}", nil)
	case "wait":
		if args[1] == "--for=delete" {
			return "", len(u.members)
		}
		if args[1] == "--for=condition=Ready" {
			u.awaitReady()
		}
	case "get": // of a claim, or of a pod's node, which it does not have
		if claim, ok := strings.CutPrefix(args[1], "pvc/"); ok && !u.call(http.MethodGet, claimsPath+claim, "", nil) {
			return "not found", 1
		}
	case "delete":
		for _, arg := range args {
			u.deletePod(strings.TrimPrefix(arg, "pod/"))
		}
		for _, arg := range args {
			if claim, ok := strings.CutPrefix(arg, "pvc/"); ok {
				u.deleteClaim(claim)
			}
		}
	default:
		u.t.Fatalf("unexpected command: kubectl %s", args)
	}
	return out, 0
}

func (u helmUser) pod(name string) podObject {
	p, isMember := u.wanted()[name]
	if !isMember {
		must(u.t, yaml.Unmarshal(read(u.t, u.file("applied")), &p))
	}
	if p.Metadata.Name != name {
		u.t.Fatalf("there is no pod %s", name)
	}
	return p
}

func (u helmUser) exec(name string, container int, words ...string) (out string, status int) {
	p := u.pod(name)
	cmd := u.command(p, p.Spec.Containers[container], words...)
	text, _ := cmd.CombinedOutput() // a failure shows in the status
	return string(text), cmd.ProcessState.ExitCode()
}

// etcdctl repeats a command in a member's pod until it succeeds.
func (u helmUser) etcdctl(pod string, args ...string) (out string) {
	u.t.Helper()
	u.awaitReady()
	eventually(u.t, func() bool {
		var status int
		out, status = u.exec(pod, 0, append([]string{"etcdctl"}, args...)...)
		return status == 0
	}, func() string { return out })
	return out
}
