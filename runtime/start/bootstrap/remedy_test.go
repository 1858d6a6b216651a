package bootstrap

import (
	"errors"
	"testing"

	"sluice/runtime/dbcheck"
	"sluice/stages/persist/wal"
)

func TestInspectionKeepsTheRemedyButDoesNotAdviseAReplacement(t *testing.T) {
	c := Config{SnapDir: t.TempDir()}
	c.Backend.Path, c.WAL.Dir = "db", "wal"
	err := c.CheckHistory(&wal.Recovery{}, dbcheck.Facts{Index: 3, Term: 1, HasRecords: true})
	const want = "database db and the log in wal have different histories: the database was restored from a backup, " +
		"but the log was not; check --data-dir and --wal-dir"
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestStateErrorEndsWithTheReplacement(t *testing.T) {
	cause := lostError{errors.New("db is missing")}
	for remedy, want := range map[string]string{
		"":            "db is missing; " + replaceMember,
		"put it back": "db is missing; put it back, or " + replaceMember,
	} {
		err := &stateError{cause: cause, remedy: remedy}
		if err.Error() != want || !errors.Is(err, ErrDatabaseLost) || err.WithoutRemedy().Error() != "db is missing" {
			t.Errorf("got %q with the cause %q, want %q", err, err.WithoutRemedy(), want)
		}
	}
}
