package help

import (
	"testing"

	"github.com/spf13/cobra"
)

func TestHelpListsCommandsAndVisibleFlags(t *testing.T) {
	cmd := &cobra.Command{Long: "Usage: x", Annotations: map[string]string{Notes: "The end."}}
	cmd.AddCommand(&cobra.Command{Use: "sub", Short: "do it", Run: func(*cobra.Command, []string) {}})
	set := cmd.Flags()
	set.BoolP("all", "a", true, "everything")
	set.String("a-very-long-name", "", "a `file`")
	set.String("hidden", "", "")
	set.Lookup("hidden").Hidden = true
	const want = `Usage: x

Commands (each has its own --help):
  sub                 do it

Flags:
  -a, --all           everything (default true)
  --a-very-long-name FILE
                      a file

The end.
`
	if got := Format(cmd, Commands(cmd)); got != want {
		t.Errorf("got:\n%s", got)
	}
}
