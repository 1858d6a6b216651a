// Command release builds Sluice's static Linux archives and Debian packages, their SBOMs, the Helm chart and a
// checksum file. Run it in a git clone:
//
//	go run ./deploy/release
//
// It needs only Go and git. The same commit and Go version give the same files. The Debian packages are built with
// nfpm, which needs Go 1.26.4; -deb=false skips them. THIRD-PARTY-NOTICES has the licences of Go and of every module in
// the programs. Each architecture also gets an archive with the name and layout of etcd's. See docs/production.md.
//
// # Steps of a release
//
//  1. Install the newest patch release of Go, and run govulncheck as .github/workflows/ci.yaml does.
//  2. Set the version in server/config/parse.go and deploy/chart/Chart.yaml, and in the examples of docs/kubeadm.md and
//     docs/monitoring.md.
//  3. Give the changelog's section "Unreleased" that version, and check its upgrade notes.
//  4. Retake the figures of docs/figures.md and docs/capacity.md that have changed, and run .ci/pictures if a screen
//     has.
//  5. Commit, and run ".ci/run release" until every job has passed. It takes several hours, and resumes.
//  6. Find the cause of each failure in its table. One that does not recur can still be a fault of the product.
//  7. Tag that commit with "v" and the version, run this command on it with your name and address in -maintainer, and
//     publish the directory dist.
//  8. In the next commit, start a new section "Unreleased". Add the release to tests/testkit/releases, where it takes
//     over SLUICE_LATEST_RELEASE and its predecessor gets a variable of its own. Add the new names of server/embed to
//     its released_test.go.
//  9. For each file or format that the release has added, add a test that opens what it has stored to .ci/tiers.
package main

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"go/version"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

const goVersionMin = "go1.26.12"

type options struct {
	out        string
	arches     []string
	deb        bool
	maintainer string
	notices    string
}

func main() {
	o, err := parseOptions(os.Args[1:], os.Stderr)
	if errors.Is(err, flag.ErrHelp) {
		return
	} else if err != nil {
		os.Exit(2)
	}
	if o.notices != "" { // for the image, whose build context may lack the git history
		err = writeNotices(".", runtime.GOARCH, o.notices)
	} else {
		err = release(o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

// parseOptions also reports its error to stderr, with the usage.
func parseOptions(args []string, stderr io.Writer) (options, error) {
	supported := []string{"amd64", "arm64"}
	o := options{arches: supported}
	flags := flag.NewFlagSet("release", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&o.out, "out", "dist", "output `directory`")
	flags.BoolVar(&o.deb, "deb", true, "build Debian packages as well as archives")
	flags.StringVar(&o.maintainer, "maintainer", "Sluice <nobody@sluice.invalid>",
		"Maintainer `field` of the Debian packages")
	flags.StringVar(&o.notices, "notices", "", "only write the licence notices for the host's architecture, to `file`")
	flags.Func("arch", "build only this `architecture`: amd64 or arm64 (default both)", func(arch string) error {
		if !slices.Contains(supported, arch) {
			return errors.New("expected " + strings.Join(supported, " or "))
		}
		o.arches = []string{arch}
		return nil
	})
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	if flags.NArg() > 0 {
		err := fmt.Errorf("unexpected argument %q", flags.Arg(0))
		_, _ = fmt.Fprintln(stderr, err)
		flags.Usage()
		return o, err
	}
	return o, nil
}

// release builds everything in a temporary directory and then copies it to o.out. A failed build therefore leaves no
// partial release, and an output directory inside the clone does not mark the second binary as modified.
func release(o options) error {
	root, err := output(command(".", "git", "rev-parse", "--show-toplevel"))
	if err != nil {
		return fmt.Errorf("run this command in a git clone of Sluice: %w", err)
	}
	work, err := os.MkdirTemp("", "sluice-release-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(work) }()

	if warning := oldGoWarning(runtime.Version()); warning != "" {
		fmt.Fprintln(os.Stderr, warning)
	}
	var artifacts []string
	for i, arch := range o.arches {
		fmt.Fprintln(os.Stderr, "building linux/"+arch)
		b, err := newBundle(root, work, arch)
		if err != nil {
			return err
		}
		own, err := archive(b.dir)
		if err != nil {
			return err
		}
		standIn, err := b.standInArchive()
		if err != nil {
			return err
		}
		sbom, err := b.sbom()
		if err != nil {
			return err
		}
		artifacts = append(artifacts, own, standIn, sbom)
		if i == 0 { // it is the same for all architectures
			chart, err := b.chartArchive()
			if err != nil {
				return err
			}
			artifacts = append(artifacts, chart)
		}
		if o.deb {
			deb, err := b.debianPackage(o.maintainer)
			if err != nil {
				return err
			}
			artifacts = append(artifacts, deb)
		}
	}
	return publish(artifacts, o.out)
}

// oldGoWarning returns a warning if a Go version lacks the security fixes that docs/security.md requires.
func oldGoWarning(goVersion string) string {
	if !version.IsValid(goVersion) || version.Compare(goVersion, goVersionMin) >= 0 {
		return ""
	}
	return fmt.Sprintf("warning: %s lacks security fixes; publish only a build with %s or later", goVersion, goVersionMin)
}

// publish copies the artifacts to out, lists them in SHA256SUMS and prints their paths.
func publish(artifacts []string, out string) error {
	write := func(name string, data []byte) error {
		path := filepath.Join(out, name)
		if err := writeFile(path, data, 0o644); err != nil {
			return err
		}
		fmt.Println(path)
		return nil
	}
	var sums []byte
	for _, path := range artifacts {
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := write(filepath.Base(path), data); err != nil {
			return err
		}
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(data), filepath.Base(path))
	}
	return write("SHA256SUMS", sums)
}
