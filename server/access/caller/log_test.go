package caller

import (
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/stages/apply/auth"
)

func TestACallerCannotMakeALogLineLong(t *testing.T) {
	core, logged := observer.New(zap.DebugLevel)
	long := strings.Repeat("x", 1<<20)
	LogPasswordCheck(zap.New(core), nil, long, auth.ErrNoPasswordUser)
	LogInvalidToken(zap.New(core), long)
	if logged.Len() != 2 {
		t.Fatalf("%d lines, want 2", logged.Len())
	}
	for _, line := range logged.All() {
		if n := len(line.Context[0].String); n == 0 || n > 512 {
			t.Errorf("%s: a field has %d bytes", line.Message, n)
		}
	}
}
