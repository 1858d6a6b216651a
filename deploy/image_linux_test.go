package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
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

// The programs and the engine are stand-ins. The engine prints its arguments and lists the image's files.
func TestImageFromAnArchiveMatchesTheContainerfile(t *testing.T) {
	needTools(t, "bash", "tar")
	dir := t.TempDir()
	write(t, dir+"/deploy/image.sh", string(read(t, "image.sh")))
	for name, text := range map[string]string{
		"sluice": "", "etcdctl": "#!/bin/sh\n", "etcdutl": "", "THIRD-PARTY-NOTICES": "",
		"ca.pem": "-----BEGIN CERTIFICATE-----",
		"engine": "#!/bin/bash\nprintf '%s\\n' \"$@\"\ntar -tvf \"${@: -2:1}\" | awk '{print $1, $2, $6}'\n",
	} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700))
	}
	environ := []string{"ENGINE=./engine", "SSL_CERT_FILE=ca.pem"}
	settings := regexp.MustCompile(`(?m)^(ENV ETCD|USER|VOLUME|ENTRYPOINT|CMD).*`)
	for _, c := range []struct{ stage, args, file string }{
		{"AS sluice", "tag", "drwx------ 65532/65532 ./var/lib/sluice/"},
		{"AS kubeadm", "--kubeadm tag", "lrwxrwxrwx 0/0 ./usr/local/bin/etcd\n-rwxr-xr-x 0/0 ./usr/local/bin/etcdutl"},
	} {
		out := run(t, dir, environ, "sh", "-c", "umask 077; sh deploy/image.sh "+c.args)
		wantText(t, c.stage, out, c.file, "\ntag\n", "drwxr-xr-x 0/0 ./\n", "drwxrwxrwt 0/0 ./tmp/",
			"-rwxr-xr-x 0/0 ./usr/local/bin/sluice", "-rw-r--r-- 0/0 ./etc/ssl/certs/ca-certificates.crt")
		got, want := settings.FindAllString(out, -1), settings.FindAllString(imageStage(t, c.stage), -1)
		if !slices.Equal(got, want) {
			t.Errorf("%s: settings %q, want %q", c.stage, got, want)
		}
	}
	for command, want := range map[string]string{
		"SSL_CERT_FILE=/dev/null sh deploy/image.sh tag": "no CA certificates", "sh deploy/image.sh --kubeadm": "usage",
	} {
		wantText(t, command, run(t, dir, environ, "sh", "-c", "! "+command), want)
	}
}
