package machine

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

func TestADirectoryThatIsNoCgroupIsRefusedAndLeftEmpty(t *testing.T) {
	parent := t.TempDir()
	if g, err := NewMemoryCgroup(parent, 1<<20); err == nil {
		t.Errorf("created %s without a limit", g)
	}
	if left, err := os.ReadDir(parent); err != nil || len(left) > 0 {
		t.Errorf("the directory has %v, %v", left, err)
	}
}

func TestACommandEntersTheCgroupInItsOwnProcess(t *testing.T) {
	g := Cgroup(t.TempDir())
	words := append(g.Enter(), "/bin/sh", "-c", `read -r pid <"$0" && echo "$pid"`, g.file("cgroup.procs"))
	cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	if string(out) != fmt.Sprintln(cmd.Process.Pid) {
		t.Errorf("process %d entered as %q", cmd.Process.Pid, out)
	}
}
