package shares

import (
	"fmt"
	"testing"
)

func TestAtMost64Rules(t *testing.T) {
	text := ""
	for n := 1; n <= 65; n++ {
		text += fmt.Sprintf("prefix=%d/:weight=1;", n)
		if rules, err := Parse(text); (err == nil) != (n <= 64) || err == nil && len(rules) != n {
			t.Errorf("%d rules: got %d, %v", n, len(rules), err)
		}
	}
}
