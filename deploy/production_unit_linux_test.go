package deploy

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"sluice/tests/testkit"
)

const productionPage = "../docs/production.md"

var (
	shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")
	exportLine = regexp.MustCompile(`(?m)^export .*\n`)
	variable   = regexp.MustCompile(`ETCD_[A-Z_]+`)
)

var must = testkit.Check

// The example's settings beyond its addresses are the checklist.
func TestShippedFilesMirrorTheProductionSettings(t *testing.T) {
	_, example, _ := strings.Cut(string(read(t, productionPage)), "\nETCD_CERT_FILE")
	example, _, _ = strings.Cut("ETCD_CERT_FILE"+example, "\nEND\n")
	for _, file := range []string{"sluice.env", "compose.yaml", "kubernetes.yaml"} {
		shipped := variable.FindAllString(string(read(t, file)), -1)
		for _, name := range variable.FindAllString(example, -1) {
			// A container has a memory limit of its own.
			if !slices.Contains(shipped, name) && (file == "sluice.env" || name != "ETCD_MEMORY_LIMIT") {
				t.Errorf("%s does not mention %s", file, name)
			}
		}
	}
	wantText(t, "the unit", string(read(t, "sluice.service")), "\nReadWritePaths=-/var/backups/sluice\n")
}
