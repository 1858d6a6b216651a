package main

import (
	"encoding/json"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/internal/releases"
	"sluice/internal/testkit"
	"sluice/internal/testkit/jsonkeys"
	"sluice/runtime/longtest"
	"sluice/server/web/pipeline"
)

var record = flag.Bool("record", false, "run the releases for the outcomes that "+recordFile+" lacks")

const recordFile = "testdata/released.json"

// recording is what the releases did, by state and script.
type recording map[string]*released

// released is what the releases did for one script in one state.
type released struct {
	Outcomes map[string]string `json:"outcomes"`       // the releases, separated by spaces, for each summary
	Keys     []string          `json:"keys,omitempty"` // that any of them printed
}

func (s script) name(in state) string { return stateNames[in] + ": " + s.run }

func (s script) runs(in state, v version) bool { return s.in&in != 0 && v.has(s.since) }

func readRecording(t *testing.T) (r recording) {
	t.Helper()
	text, err := os.ReadFile(recordFile)
	testkit.Check(t, err)
	testkit.Check(t, json.Unmarshal(text, &r))
	return r
}

// summary returns a release's outcome of the script with that name.
func (r recording) summary(name, release string) (string, bool) {
	if r[name] == nil {
		return "", false
	}
	for summary, versions := range r[name].Outcomes {
		if slices.Contains(strings.Fields(versions), release) {
			return summary, true
		}
	}
	return "", false
}

// lacks reports whether a script of this state has no outcome of v.
func (r recording) lacks(in state, v version) bool {
	return slices.ContainsFunc(scripts(), func(s script) bool {
		_, found := r.summary(s.name(in), v.Name)
		return s.runs(in, v) && !found
	})
}

// add keeps an outcome, unless the release already has one.
func (r recording) add(name, release string, got outcome) {
	if _, found := r.summary(name, release); found {
		return
	}
	if r[name] == nil {
		r[name] = &released{Outcomes: map[string]string{}}
	}
	r[name].Outcomes[got.Summary] = strings.TrimSpace(r[name].Outcomes[got.Summary] + " " + release)
	r[name].Keys = slices.Compact(slices.Sorted(slices.Values(append(r[name].Keys, got.JSONKeys...))))
}

func (r recording) write(t *testing.T) {
	t.Helper()
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", " ")
	testkit.Check(t, encoder.Encode(r))
	testkit.Check(t, os.WriteFile(recordFile, []byte(text.String()), 0o644))
}

// recordReleases adds the missing outcomes to the file. It leaves out those that contradict their script.
func recordReleases(t *testing.T) {
	t.Helper()
	if !longtest.Enabled() {
		t.Fatal("-record needs the long form")
	}
	r, etcdctl, programs := readRecording(t), process.NeedOracle(t).Etcdctl, process.NeedReleases(t)
	for in := range stateNames {
		var versions []version
		for i, release := range releases.All() {
			if v := (version{release.Version, programs[i], etcdctl}); r.lacks(in, v) {
				versions = append(versions, v)
			}
		}
		for i, outcomes := range runEverywhere(t, versions, in) {
			for row, got := range outcomes {
				if s := scripts()[row]; s.check(t, versions[i].Name, got.Summary, got.Output) {
					r.add(s.name(in), versions[i].Name, got)
				}
			}
		}
		r.write(t)
	}
}

// A new script or release needs: SLUICE_LONG_TESTS=1 go test ./server/cmd/sluice -run ScriptsAgree -record
func TestScriptsAgreeWithTheReleases(t *testing.T) {
	if *record {
		recordReleases(t)
	}
	r := readRecording(t)
	for in := range stateNames {
		for _, s := range scripts() {
			for _, release := range releases.All() {
				summary, found := r.summary(s.name(in), release.Version)
				switch {
				case !s.runs(in, version{Name: release.Version}):
				case found:
					s.check(t, release.Version, summary, "")
				default:
					t.Errorf("%s has no outcome of %s for %s", recordFile, release.Version, s.name(in))
				}
			}
		}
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
		return jsonkeys.OfType[pipeline.Cluster]()
	}
	text, err := os.ReadFile("../../../bench/internal/measure/testdata/" + string(r) + ".keys")
	testkit.Check(t, err)
	return strings.Fields(string(text))
}

// checkKeys requires every key that a release has printed: in the output, or else in the type that it encodes.
func (s script) checkKeys(t *testing.T, got outcome, want *released) {
	t.Helper()
	if want == nil { // TestScriptsAgreeWithTheReleases reports that
		return
	}
	available := got.JSONKeys
	if s.prints != "" && got.JSONKeys != nil {
		available = s.prints.keys(t)
		if other := jsonkeys.Outside(got.JSONKeys, available); len(other) > 0 {
			t.Errorf("%s prints keys that the type of %s lacks: %s", s.run, s.prints, other)
		}
	}
	if lost := jsonkeys.Outside(want.Keys, available); len(lost) > 0 {
		t.Errorf("%s no longer prints these keys: %s\n%s", s.run, lost, got.Output)
	}
}
