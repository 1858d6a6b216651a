package archive

import (
	"strings"
	"time"

	"sluice/internal/text"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/replay"
)

// jsonSpan is a run of restorable revisions.
type jsonSpan struct {
	FirstRevision int64     `json:"first_revision"`
	LastRevision  int64     `json:"last_revision"`
	From          time.Time `json:"from"`
	To            time.Time `json:"to"`
}

func spanOf(first, last format.Point) jsonSpan {
	return jsonSpan{first.Revision, last.Revision, first.Time, last.Time}
}

type jsonRange struct {
	jsonSpan
	Bases        int `json:"bases"`
	ApplyVersion int `json:"apply_version"`
}

type jsonEncryption struct {
	FromRevision int64    `json:"from_revision"`
	KeyEndings   []string `json:"key_endings"` // empty without encryption
}

type jsonHistory struct {
	Name       string           `json:"name"`
	ClusterID  string           `json:"cluster_id"`
	Ranges     []jsonRange      `json:"ranges"`
	Encryption []jsonEncryption `json:"encryption"`
	Warnings   []string         `json:"warnings"`
}

// jsonListing is the result of list.
type jsonListing struct {
	Histories []jsonHistory `json:"histories"`
}

func listing(histories []replay.History) jsonListing {
	all := []jsonHistory{}
	for _, h := range histories {
		one := jsonHistory{h.Name, text.Hex(h.ClusterID), []jsonRange{}, []jsonEncryption{}, []string{}}
		for _, r := range h.Ranges {
			one.Ranges = append(one.Ranges, jsonRange{spanOf(r.First, r.Last), r.Bases, r.First.ApplyVersion})
		}
		for _, use := range h.Keys {
			switch use.Fingerprint {
			case "": // an older release has written it
			case "none":
				one.Encryption = append(one.Encryption, jsonEncryption{use.From.Revision, []string{}})
			default:
				one.Encryption = append(one.Encryption, jsonEncryption{use.From.Revision, strings.Split(use.Fingerprint, ".")})
			}
		}
		for _, hole := range h.Holes {
			one.Warnings = append(one.Warnings, hole.Error())
		}
		all = append(all, one)
	}
	return jsonListing{all}
}

type jsonChain struct {
	History  string    `json:"history"`
	Replayed *jsonSpan `json:"replayed"` // null if nothing was
	Error    string    `json:"error,omitempty"`
}

// verification is the result of verify.
type verification struct {
	OK     bool        `json:"ok"`
	Error  string      `json:"error,omitempty"`
	Chains []jsonChain `json:"chains"` // newest first
}

func (r *verification) add(v replay.Verdict) {
	chain := jsonChain{History: v.History}
	if v.Last.Index != 0 {
		chain.Replayed = new(spanOf(v.First, v.Last))
	}
	if v.Err != nil {
		chain.Error = v.Err.Error()
	}
	r.Chains = append(r.Chains, chain)
}
