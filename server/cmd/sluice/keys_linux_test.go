package main

import (
	"os"
	"strings"
	"testing"

	"sluice/server/diagnosis/report"
	"sluice/tests/testkit"
	"sluice/tests/testkit/jsonkeys"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

func TestJSONKeepsTheKeysOfTheLatestRelease(t *testing.T) {
	longtest.Only(t)
	longtest.OnlyWithoutRace(t) // the programs are built without it
	release, current, etcdctl := need.LatestRelease(t), testkit.Sluice(t), need.Oracle(t).Etcdctl
	for _, in := range []state{idle, stopped, empty} {
		t.Run(stateNames[in], func(t *testing.T) {
			t.Parallel()
			want := job{Program: release, Etcdctl: etcdctl, State: in, OnlyJSON: true}.run(t)
			compared := 0
			for row, got := range (job{Program: current, Etcdctl: etcdctl, State: in, OnlyJSON: true}).run(t) {
				scripts()[row].checkKeys(t, got, want[row].JSONKeys)
				compared += len(want[row].JSONKeys)
			}
			if compared == 0 {
				t.Errorf("the release has printed no JSON: %+v", want)
			}
		})
	}
}

// resultType names the Go type of a JSON output whose keys depend on what happens during the run.
type resultType string

const (
	statusResult resultType = "status"
	stagesResult resultType = "stages"
	sweepResult  resultType = "sweep"
)

func (r resultType) keys(t *testing.T) []string {
	t.Helper()
	if r == statusResult {
		return jsonkeys.OfType[report.Cluster]()
	}
	text, err := os.ReadFile("../../../bench/command/measure/testdata/" + string(r) + ".keys")
	testkit.Check(t, err)
	return strings.Fields(string(text))
}

// checkKeys requires every key of want: in the output, or else in the type that it encodes.
func (s script) checkKeys(t *testing.T, got outcome, want []string) {
	t.Helper()
	available := got.JSONKeys
	if s.prints != "" && got.JSONKeys != nil {
		available = s.prints.keys(t)
		other := jsonkeys.Outside(got.JSONKeys, available)
		if len(other) > 0 {
			t.Errorf("%s prints keys that the type of %s lacks: %s", s.run, s.prints, other)
		}
	}
	lost := jsonkeys.Outside(want, available)
	if len(lost) > 0 {
		t.Errorf("%s no longer prints these keys: %s\n%s", s.run, lost, got.Output)
	}
}
