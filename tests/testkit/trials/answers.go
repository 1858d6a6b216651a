package trials

import (
	"os"
	"strings"
	"testing"
)

const answersFile = "testdata/answers.txt"

// CheckAnswers compares a line for each trial with the package's testdata/answers.txt, or rewrites that file.
func CheckAnswers(t *testing.T, lines []string, rewrite bool) {
	t.Helper()
	if rewrite {
		if err := os.WriteFile(answersFile, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	data, err := os.ReadFile(answersFile)
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Split(strings.TrimSuffix(string(data), "\n"), "\n")
	if len(want) != len(lines) {
		t.Fatalf("got %d answers, but %s has %d; run with -rewrite", len(lines), answersFile, len(want))
	}
	for i, line := range lines {
		if line != want[i] {
			t.Errorf("an answer has changed; if that is intended, run with -rewrite:\n got %s\nwant %s", line, want[i])
		}
	}
}
