package compare

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"

	"sluice/tests/outage/internal/verdict"
)

// key identifies a run. A changed program has another digest, so its old results are not reused.
type key struct {
	Scenario string
	Server   string
	Digest   string
	Rerun    bool
}

type record struct {
	key
	Outcome verdict.Outcome
}

// Store keeps the outcomes of runs in a file, as one JSON object per line.
type Store struct {
	path     string
	mu       sync.Mutex
	outcomes map[key]verdict.Outcome
}

// OpenStore reads the file if it exists. With an empty path, nothing is saved.
func OpenStore(path string) (*Store, error) {
	s := &Store{path: path, outcomes: map[key]verdict.Outcome{}}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	} else if err != nil {
		return nil, err
	}
	number := 0
	for line := range bytes.Lines(data) {
		number++
		var r record
		if err := json.Unmarshal(line, &r); err != nil {
			return nil, fmt.Errorf("%s, line %d: %w", path, number, err)
		}
		s.outcomes[r.key] = r.Outcome
	}
	return s, nil
}

func (s *Store) get(k key) (verdict.Outcome, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o, ok := s.outcomes[k]
	return o, ok
}

func (s *Store) put(k key, o verdict.Outcome) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outcomes[k] = o
	if s.path == "" {
		return nil
	}
	file, err := os.OpenFile(s.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(file).Encode(record{k, o}), file.Close())
}
