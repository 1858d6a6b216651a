package dump

import (
	"reflect"
	"testing"
	"time"
)

type sample struct {
	name   string
	took   time.Duration
	share  float64
	felt   bool
	id     [2]byte
	next   *sample
	list   []sample
	byPeer map[uint64]int64
}

func TestUnexportedFieldsSurviveTheRoundTrip(t *testing.T) {
	want := sample{
		name: `a "b"`, took: -time.Second, share: 1e21, felt: true, id: [2]byte{0, 7}, next: &sample{},
		list: []sample{{}, {name: "c"}}, byPeer: map[uint64]int64{1 << 63: 5},
	}
	var got sample
	if err := Load(Of(&want), &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s gives %+v and %v", Of(&want), got, err)
	}
}

func TestRemovedFieldIsAnError(t *testing.T) {
	if err := Load([]byte(`{"gone":1}`), new(sample)); err == nil {
		t.Error("the field was ignored")
	}
}
