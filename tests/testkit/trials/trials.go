// Package trials keeps what the diagnostic tools saw in blind trials, with the right answers. Three tests replay them:
//
//   - bench/diagnoses scores the advice.
//   - server/features/diagnosis/rules and tracing/tracer compare each answer with their testdata/answers.txt. After a
//     change to a rule, run them with -rewrite and review the difference.
//
// A rule that changes no answer here needs a test that states its reason. The right answers come from the generator,
// and are model-labelled for its incidents.
//
// A recorded report contains the verdicts of its build. To record new trials, on quiet cores:
//
//	go build -tags evidence -o /tmp/sluice ./server
//	SLUICE_PROGRAM=/tmp/sluice go run ./bench diagnoses --trials 100 --record tests/testkit/trials/trials.jsonl.zst
package trials

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// Healthy is the name of the right answer if nothing is wrong with the members.
const Healthy = "healthy"

// Trial is one recording.
type Trial struct {
	Seed   uint64          `json:"seed"`
	Plan   string          `json:"plan"`
	Causes []Cause         `json:"causes"` // each is a right answer
	Report json.RawMessage `json:"report"` // the parts of a pipeline.Report that the advice reads
	// Requests has the evidence for the verdicts of a few slow requests, chosen in proportion to their duration.
	Requests []json.RawMessage `json:"requests,omitempty"`
}

// Cause is a right answer.
type Cause struct {
	Name     string   `json:"name"`               // of a cause or a kind of finding, or Healthy
	Members  []string `json:"members,omitempty"`  // of which an answer must name one
	Anywhere bool     `json:"anywhere,omitempty"` // it may name any member, or none
	Setting  string   `json:"setting,omitempty"`
	Mentions []string `json:"mentions,omitempty"` // parts of the advice's text
	Lasts    bool     `json:"lasts,omitempty"`    // an answer must give no age
	Ended    bool     `json:"ended,omitempty"`    // it must give one
	Vague    bool     `json:"vague,omitempty"`    // this answer is true but misses the cause, so it is undecided
}

//go:embed trials.jsonl.zst
var recorded []byte

// Recorded returns the trials of this package.
func Recorded(t testing.TB) []Trial {
	t.Helper()
	list, err := decode(recorded)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// Append adds trials to a file, which need not exist. It compresses the whole file again, because trials are similar.
func Append(path string, added ...Trial) error {
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	list, err := decode(data)
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	var lines bytes.Buffer
	for _, trial := range append(list, added...) {
		if err := json.NewEncoder(&lines).Encode(trial); err != nil {
			return err
		}
	}
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		return err
	}
	return os.WriteFile(path, encoder.EncodeAll(lines.Bytes(), nil), 0o644)
}

func decode(data []byte) (list []Trial, err error) {
	reader, err := zstd.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	for decoder := json.NewDecoder(reader); decoder.More(); {
		var trial Trial
		if err := decoder.Decode(&trial); err != nil {
			return nil, err
		}
		list = append(list, trial)
	}
	return list, nil
}
