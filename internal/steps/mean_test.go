package steps

import (
	"reflect"
	"testing"
)

func TestSampledStepsDivideTheTimeOfAllRequests(t *testing.T) {
	got := Mean(map[string]Load{ // the samples add up to half of the true time
		"m1": {Count: 1, Seconds: 2, Steps: []Time{{"fsync", 0.25, 0.25}, {"reply", 0, 0.5}}},
		"m2": {Count: 3, Seconds: 14, Steps: []Time{
			{"fsync", 0, 2}, {"forward", 4, 0}, {"reply", 0, 0.75}, {"rare", 0, 0.25}, {"apply", 0, 0},
		}},
		"m3": {},
	})
	want := &Request{Count: 4, Micros: 4e6, Parts: []Part{
		{Of("forward"), 2e6, 2e6, []string{"m2"}},
		{Of("fsync"), 1.25e6, 0.125e6, []string{"m2"}},
		{Step{Name: "rare", Group: "RPC"}, 0.125e6, 0, []string{"m2"}},
		{Of("reply"), 0.625e6, 0, []string{"m1", "m2"}},
	}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestSamplesAndRequestsMayMissEachOthersInterval(t *testing.T) {
	if got := Mean(map[string]Load{"m1": {Steps: []Time{{"fsync", 1, 1}}}}); got != nil {
		t.Errorf("a sample without a request gives %+v", got)
	}
	want := &Request{Count: 1, Micros: 2e6, Parts: []Part{}}
	if got := Mean(map[string]Load{"m1": {Count: 1, Seconds: 2}}); !reflect.DeepEqual(got, want) {
		t.Errorf("a request without a sample gives %+v", got)
	}
}

func TestLoadOfAnIntervalHasOnlyItsOwnSteps(t *testing.T) {
	earlier := Load{Count: 1, Seconds: 3, Steps: []Time{{"fsync", 1, 1}, {"apply", 0, 1}}}
	now := Load{Count: 3, Seconds: 9, Steps: []Time{{"fsync", 2, 4}, {"apply", 0, 1}, {"read", 0, 2}}}
	want := Load{Count: 2, Seconds: 6, Steps: []Time{{"fsync", 1, 3}, {"read", 0, 2}}}
	if got := now.Since(earlier); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
