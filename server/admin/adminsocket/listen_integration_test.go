//go:build integration || long

package adminsocket

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"sluice/tests/testkit/external"
	"sluice/tests/testkit/need"
)

func TestDialRefusesSocketOfAnotherUser(t *testing.T) {
	external.Need(t)
	data := shortDir(t)
	l, err := listenUnder(t.Context(), data, []string{shortDir(t)})
	check(t, err)
	defer func() { check(t, l.Close()) }()
	if err := os.Chown(l.Addr().String(), os.Geteuid()+1, -1); err != nil {
		need.SkipMissing(t, fmt.Errorf("changing the owner needs root: %w", err))
	}
	if _, err := Dial(t.Context(), data); err == nil || !strings.Contains(err.Error(), "different users") {
		t.Errorf("got %v, want a refusal", err)
	}
}
