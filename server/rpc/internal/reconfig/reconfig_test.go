package reconfig

import (
	"errors"
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// cluster has one voter per letter, with IDs from 1: healthy (h), fenced (f) or dead (d).
func cluster(letters string) (c Cluster) {
	for i, letter := range letters {
		c.Voters = append(c.Voters, Voter{ID: uint64(i + 1), Settled: letter != 'd', Fenced: letter == 'f'})
	}
	return c
}

func TestFenceRefusesOnlyChangesThatRelyMoreOnFencedVoters(t *testing.T) {
	type allowed struct{ addVoter, addLearner, removeFirst bool }
	for letters, want := range map[string]allowed{
		"hhh": {true, true, true}, "hhd": {false, false, false}, "fhd": {false, false, false},
		"fh": {true, true, true}, "hf": {true, true, false},
		"fhh": {false, true, true}, "hhf": {false, true, false},
		"ffh": {true, true, true}, "hff": {true, true, false},
		"hhhf": {true, true, true}, "ffhhd": {true, true, true}, "fhhhd": {false, true, true},
	} {
		c := cluster(letters)
		if got := (allowed{c.CheckAdd(false) == nil, c.CheckAdd(true) == nil, c.CheckRemove(1) == nil}); got != want {
			t.Errorf("%s: got %+v, want %+v", letters, got, want)
		}
	}
}

func TestRefusalLogsTheFencedAndTheDeadVoters(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	c := cluster("hfd")
	c.Log = zap.New(core)
	if err := c.CheckRemove(2); !errors.Is(err, rpctypes.ErrGRPCUnhealthy) || logs.Len() != 1 {
		t.Fatalf("got %v and %d log lines", err, logs.Len())
	}
	fields := logs.All()[0].ContextMap()
	if got := fmt.Sprint(fields["fenced-voters"], fields["disconnected-voters"]); got != "[2] [3]" {
		t.Errorf("logged %v", fields)
	}
}
