//go:build long

package main

import (
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/jsonkeys"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

func TestJSONKeepsTheKeysOfTheLatestRelease(t *testing.T) {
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
