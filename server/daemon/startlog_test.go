package daemon

import (
	"slices"
	"testing"

	"go.uber.org/zap"

	"sluice/server/config"
)

func TestStartLogHidesKeysInTheArchiveURL(t *testing.T) {
	out := config.Parse(config.Input{Args: []string{"sluice", "--archive-url=s3://id:sec/ret@bucket/prefix"}})
	fields := extensionFields(out.Config, nil)
	if !slices.ContainsFunc(fields, zap.String("archive-url", "s3://***@bucket/prefix").Equals) {
		t.Errorf("the log has %v", fields)
	}
}
