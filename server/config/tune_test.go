package config

import (
	"strings"
	"testing"
)

func TestTunePointsToTheFlagForSharesWithCommas(t *testing.T) {
	err := CheckFlag("tune", "admission-shares=prefix=/a/:keys-max=3,bytes-max=1MiB")
	if err == nil || !strings.Contains(err.Error(), "use --admission-shares") {
		t.Errorf("got %v", err)
	}
	if err := CheckFlag("tune", "admission-shares=prefix=/a/:keys-max=3, batch-apply=2 ,"); err != nil {
		t.Error(err)
	}
}
