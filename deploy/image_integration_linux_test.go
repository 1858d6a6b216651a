//go:build integration || long

package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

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
