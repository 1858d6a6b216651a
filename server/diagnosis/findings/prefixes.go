package findings

import (
	"fmt"
	"slices"

	"sluice/internal/condition"
	"sluice/internal/text"
)

// SharesSetting is the setting that has the prefix quotas.
const SharesSetting = "admission-shares"

// PrefixQuota is the use of one prefix quota on one member.
type PrefixQuota struct {
	Rule     int    `json:"rule"`             // its position in admission-shares, from 1
	Prefix   string `json:"prefix,omitempty"` // only where key names may be shown
	Keys     int64  `json:"keys"`
	KeysMax  int64  `json:"keys_max"` // 0 for no limit
	Bytes    int64  `json:"bytes"`
	BytesMax int64  `json:"bytes_max"` // likewise
	WarnOnly bool   `json:"warn_only,omitempty"`
	Exceeded bool   `json:"exceeded,omitempty"` // by a recent write through this member
}

// fullest returns the used part of the tighter limit, and both as text.
func (q PrefixQuota) fullest() (share float64, text string) {
	if q.KeysMax > 0 {
		share, text = float64(q.Keys)/float64(q.KeysMax), fmt.Sprintf("%d of %d keys", q.Keys, q.KeysMax)
	}
	if bytes := float64(q.Bytes) / float64(max(q.BytesMax, 1)); q.BytesMax > 0 && bytes >= share {
		share, text = bytes, Bytes(q.Bytes)+" of "+Bytes(q.BytesMax)
	}
	return share, text
}

// prefixQuotas returns one finding for each rule that is nearly full or exceeded, however many members have it.
func (c Cluster) prefixQuotas() (found []condition.Condition) {
	type rule struct {
		shares uint32 // positions mean the same only among members with the same rules
		PrefixQuota
		exceededOn []string
	}
	var rules []rule
	for _, m := range c.Members {
		if m.Figures == nil {
			continue
		}
		shares := m.Figures.Features.checksum(SharesSetting)
		for _, q := range m.Figures.Features.Quotas {
			i := slices.IndexFunc(rules, func(r rule) bool { return r.shares == shares && r.Rule == q.Rule })
			if i < 0 {
				i, rules = len(rules), append(rules, rule{shares: shares, PrefixQuota: q})
			}
			if q.Exceeded {
				rules[i].exceededOn = append(rules[i].exceededOn, m.name())
			}
		}
	}
	for _, r := range rules {
		share, used := r.fullest()
		if share < QuotaWarn && len(r.exceededOn) == 0 {
			continue
		}
		f := condition.PrefixQuota.Warn("%s is at %s: %s.", r.title(), Percent(share), used).
			Run("sluice usage --endpoint " + c.endpoint())
		switch {
		case len(r.exceededOn) == 0:
		case r.WarnOnly:
			f.Text += " Writes have exceeded it in the last minute, but it only warns."
		default:
			f.Level = condition.Bad
			f.Text += " It has rejected writes on " + text.List(r.exceededOn) + " in the last minute."
		}
		found = append(found, f)
	}
	return found
}

func (q PrefixQuota) title() string {
	if q.Prefix == "" {
		return fmt.Sprintf("The prefix quota in rule %d of %s", q.Rule, SharesSetting)
	}
	return fmt.Sprintf("The quota on %s (rule %d of %s)", q.Prefix, q.Rule, SharesSetting)
}
