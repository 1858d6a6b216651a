package jsonkeys

import (
	"encoding/json"
	"slices"
	"testing"
	"time"
)

type member struct {
	Name   string                     `json:"name"`
	Stages map[string]struct{ P int } `json:"stages,omitempty"`
}

type header struct{ Began time.Time }

type report struct {
	header
	Members []*member `json:"members"`
	Hidden  int       `json:"-"`
}

func TestTypeHasExactlyTheKeysOfAFullValue(t *testing.T) {
	text, err := json.Marshal(report{Members: []*member{{Stages: map[string]struct{ P int }{"apply": {}}}}})
	if err != nil {
		t.Fatal(err)
	}
	printed, typed := OfText(string(text)), OfType[report]()
	if len(Outside(printed, typed)) > 0 || len(printed) != len(typed) {
		t.Errorf("the value has %q, and the type %q", printed, typed)
	}
	unknown := []string{".Hidden", ".members[].name2", ".members[].stages.apply.Q", ".name"}
	if got := Outside(unknown, typed); !slices.Equal(got, unknown) {
		t.Errorf("of %q, only %q are outside the type", unknown, got)
	}
}
