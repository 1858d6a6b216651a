package join

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/saved"
)

func TestLostQuorumAdvisesWhicheverKeepsMore(t *testing.T) {
	const force, restore = "use --force-new-cluster", "move their data aside, and start them again"
	archived := saved.State{Timeline: "t", Revision: 251, FirstRevision: 1, Time: time.Unix(100, 0)}
	rival := saved.State{Timeline: "u", Revision: 7, Began: time.Unix(200, 0), Time: time.Unix(300, 0)}
	for name, row := range map[string]struct {
		survivor int64
		states   []saved.State
		err      error
		want     string
	}{
		"nothing is saved":      {survivor: 51, want: force},
		"the survivor is ahead": {survivor: 252, states: []saved.State{archived}, want: "a higher one. To continue"},
		"both are equal":        {survivor: 251, states: []saved.State{archived}, want: "loses any change to users"},
		"the archive is ahead":  {survivor: 250, states: []saved.State{archived}, want: restore},
		"the store is down":     {survivor: 51, err: errors.New("refused"), want: "which loses any such writes"},
		"one place is enough":   {survivor: 51, states: []saved.State{archived}, err: errors.New("refused"), want: restore},
		"the order is in doubt": {survivor: 51, states: []saved.State{archived, rival}, want: "which is right first"},
		"an older survivor":     {states: []saved.State{archived}, want: "If that is higher, restore"},
	} {
		got := compareSurvivor(response{from: "m3", Revision: row.survivor}, row.states, row.err, true)
		behind := len(row.states) > 0 && row.survivor < archived.Revision
		if !strings.Contains(got, row.want) || behind == strings.Contains(got, force) {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
	}
	got := compareSurvivor(response{Revision: 51}, []saved.State{archived}, nil, false)
	if !strings.HasSuffix(got, "--initial-restore=latest") {
		t.Errorf("without latest: %s", got)
	}
}

func TestUnreadableStateNeverMakesTheOperatorPinASource(t *testing.T) {
	_, missing := os.ReadFile(t.TempDir() + "/key")
	file := missing.(*os.PathError).Path
	for _, row := range []struct {
		identity string
		err      error
		want     string
	}{
		{"", format.ErrEncrypted, "--identity=FILE"},
		{file, format.ErrEncrypted, "another private key than those in its --identity file. Put it into " + file},
		{file, os.ErrPermission, "read permission"},
		{file, missing, "Put it into " + file},
		{"another", missing, "It keeps trying"},
		{file, errors.New("connection refused"), "It keeps trying"},
	} {
		got := explainUnreadable(saved.State{Timeline: "t"}, row.identity, fmt.Errorf("wrapped: %w", row.err)).Error()
		if !strings.Contains(got, row.want) || strings.Contains(got, "--timeline") {
			t.Errorf("got %q, want %q", got, row.want)
		}
	}
}

func TestStateOfAnotherClusterDoesNotHideTheEarlierOnes(t *testing.T) {
	for _, hasOthers := range []bool{false, true} {
		got := explainForeign(saved.State{Timeline: "t"}, hasOthers).Error()
		if strings.Contains(got, "move that state away") != hasOthers || !strings.Contains(got, "To start empty") {
			t.Errorf("with other states %t: %s", hasOthers, got)
		}
	}
}
