package proxy

import "testing"

func TestMethodsOfEveryServiceHaveTheirOwnLabels(t *testing.T) {
	for full, want := range map[string][3]string{
		"/etcdserverpb.Watch/Watch":      {"bidi_stream", "etcdserverpb.Watch", "Watch"},
		"/v3lockpb.Lock/Unlock":          {"unary", "v3lockpb.Lock", "Unlock"},
		"/v3electionpb.Election/Observe": {"server_stream", "v3electionpb.Election", "Observe"},
		"/v3lockpb.Lock/Invented":        {"unary", "unknown", "unknown"},
		"/invented.Service/Range":        {"unary", "unknown", "unknown"},
	} {
		if kind, service, method := describe(full); [3]string{kind, service, method} != want {
			t.Errorf("%s has the labels %s, %s and %s, want %v", full, kind, service, method, want)
		}
	}
}
