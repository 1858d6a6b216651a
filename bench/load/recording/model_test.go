package recording

import (
	"slices"
	"testing"
)

func TestTransactionsOutsideTheLogAreReads(t *testing.T) {
	s := Summary{Seconds: 1, Share: 1, Totals: Totals{Revisions: 10}}
	s.Rates = &Rates{Txns: 68, PlainWrites: 10, Grants: 2, Entries: 18}
	if m := s.Model(); m.FailedTxns != 4 || m.Reads != 64 || m.Conditional {
		t.Errorf("of 68 transactions, 4 went through the log, but the model is %+v", m)
	}
}

func TestSmallReadsAvoidLargeValues(t *testing.T) {
	r := Recording{Keys: []Key{{Name: "a", Size: 500_000}, {Name: "b", Size: 29}, {Name: "c", Size: 9}}}
	r.Summary = Summary{Seconds: 1, Share: 1, Totals: Totals{StoredKeys: 3, StoredBytes: 500_041}}
	for sent, want := range map[float64][]int32{0: {2}, 80: {2, 1}, 200_000: {2, 1, 0}} {
		r.Rates = &Rates{Reads: 1, SentBytes: sent}
		if got := r.SmallestKeys(r.Model().ReadBytes); !slices.Equal(got, want) {
			t.Errorf("responses of %v bytes read the keys %v, want %v", sent, got, want)
		}
	}
}

func TestReadsSpreadOverKeysOfOneSizeWhateverTheEstimate(t *testing.T) {
	r := Recording{Keys: []Key{{Name: "a", Size: 256}, {Name: "bb", Size: 256}, {Name: "ccc", Size: 256}}}
	for _, estimate := range []float64{-100, 0, 254, 274} {
		if got := r.SmallestKeys(estimate); len(got) != 3 {
			t.Errorf("responses of %v bytes read only the keys %v", estimate, got)
		}
	}
}
