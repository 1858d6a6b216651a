package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// imageStage returns the instructions of the Containerfile's stage whose FROM line ends with suffix.
func imageStage(t *testing.T, suffix string) string {
	t.Helper()
	_, rest, found := strings.Cut(string(read(t, "Containerfile")), suffix+"\n")
	if !found {
		t.Fatalf("the Containerfile has no stage %q", suffix)
	}
	stage, _, _ := strings.Cut(rest, "\n\n")
	return stage
}

// kubeadm's files belong to root, and a variable would conflict with a flag in its manifest.
func TestKubeadmImageSetsNoUserOrVariable(t *testing.T) {
	stage := imageStage(t, "AS kubeadm")
	if found := regexp.MustCompile(`(?m)^(USER|ENV|VOLUME) .*`).FindString(stage); found != "" {
		t.Errorf("the stage has %q", found)
	}
}

// checkImages runs the Containerfile's build commands in a clone and copies each image's files, in place of a
// container engine. It returns the root directory of the image that replaces etcd's.
func checkImages(t *testing.T, clone string) (standInRoot string) {
	t.Helper()
	out := strings.NewReplacer("/out/", t.TempDir()+"/")
	commands := regexp.MustCompile(`(?m)^RUN (.*/out/.*)`)
	for _, command := range commands.FindAllStringSubmatch(imageStage(t, "AS build"), -1) {
		run(t, clone, buildEnviron, "sh", "-ec", out.Replace(command[1]))
	}
	copies := regexp.MustCompile(`(?m)^COPY --from=build (/out/.*) (\S+)$`)
	roots := map[string]string{"AS kubeadm": t.TempDir(), "AS sluice": t.TempDir()}
	for stage, programs := range map[string][]string{
		"AS kubeadm": {"etcd", "etcdctl", "etcdutl", "sluice"}, "AS sluice": {"sluice", "etcdctl"},
	} {
		root := roots[stage]
		for _, c := range copies.FindAllStringSubmatch(imageStage(t, stage), -1) {
			if err := os.MkdirAll(root+c[2], 0o755); err != nil {
				t.Fatal(err)
			}
			for source := range strings.FieldsSeq(c[1]) {
				run(t, root, nil, "cp", "-a", out.Replace(source)+".", root+c[2])
			}
		}
		bin := filepath.Join(root, "usr/local/bin")
		wantText(t, stage, run(t, bin, nil, "./"+programs[0], "--version"), "Git SHA: sluice-")
		wantPrograms(t, bin, filepath.Join(root, "usr/local/share/doc/sluice/THIRD-PARTY-NOTICES"), programs...)
	}
	return roots["AS kubeadm"]
}
