package settings

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestJSONHasTheEffectiveValueOnlyWhileItDiffers(t *testing.T) {
	for adapted, want := range map[int64]bool{8: false, 16: true} {
		r := newBench().Registry
		r.Add(Number("adaptive", Bytes, 1, 100, "A size.", func() int64 { return 8 }, func(int64) {}).
			Adaptive(func() int64 { return adapted }))
		text, err := json.Marshal(r.List())
		if err != nil {
			t.Fatal(err)
		}
		got := string(text)
		if strings.Contains(got, `"effective":"16"`) != want || strings.Contains(got, "effective") != want {
			t.Errorf("adapted from 8 to %d: got %s", adapted, got)
		}
	}
}
