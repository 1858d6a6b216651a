package optional

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"
)

var asked = flag.Bool("asked", false, "run TestNeedsItsFlag")

func TestMain(m *testing.M) {
	Tests("asked", "TestNeedsItsFlag")
	os.Exit(m.Run())
}

func TestNeedsItsFlag(t *testing.T) {
	if !*asked {
		t.Fatal("it ran without its flag")
	}
}

func TestOnlyTheFlagBringsATestIn(t *testing.T) {
	for arg, want := range map[string]bool{"-asked": true, "-asked=false": false, "-test.skip=Other/sub": false} {
		out, err := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=NeedsItsFlag", arg).CombinedOutput()
		if err != nil || strings.Contains(string(out), "TestNeedsItsFlag") != want {
			t.Errorf("with %s: %v\n%s", arg, err, out)
		}
	}
}
