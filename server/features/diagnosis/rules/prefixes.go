package rules

import (
	"fmt"
	"slices"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/report"
)

// SharesSetting is the setting that has the prefix quotas.
const SharesSetting = "admission-shares"

// fullest returns the used part of the tighter limit, and both as text.
func fullest(q report.PrefixQuota) (share float64, text string) {
	if q.KeysMax > 0 {
		share, text = float64(q.Keys)/float64(q.KeysMax), fmt.Sprintf("%d of %d keys", q.Keys, q.KeysMax)
	}
	if bytes := float64(q.Bytes) / float64(max(q.BytesMax, 1)); q.BytesMax > 0 && bytes >= share {
		share, text = bytes, Bytes(q.Bytes)+" of "+Bytes(q.BytesMax)
	}
	return share, text
}

// prefixQuotas returns one finding for each rule that is nearly full or exceeded, however many members have it.
func (c status) prefixQuotas() (found []condition.Condition) {
	type rule struct {
		shares uint32 // positions mean the same only among members with the same rules
		report.PrefixQuota
		exceededOn []string
	}
	var rules []rule
	for _, m := range c.Members {
		shares := checksum(featuresOf(m), SharesSetting)
		for _, q := range featuresOf(m).Quotas {
			i := slices.IndexFunc(rules, func(r rule) bool { return r.shares == shares && r.Rule == q.Rule })
			if i < 0 {
				i, rules = len(rules), append(rules, rule{shares: shares, PrefixQuota: q})
			}
			if q.Exceeded {
				rules[i].exceededOn = append(rules[i].exceededOn, m.Title())
			}
		}
	}
	for _, r := range rules {
		share, used := fullest(r.PrefixQuota)
		if share < QuotaWarn && len(r.exceededOn) == 0 {
			continue
		}
		f := condition.PrefixQuota.Warn("%s is at %s: %s.", quotaTitle(r.PrefixQuota), Percent(share), used).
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

func quotaTitle(q report.PrefixQuota) string {
	if q.Prefix == "" {
		return fmt.Sprintf("The prefix quota in rule %d of %s", q.Rule, SharesSetting)
	}
	return fmt.Sprintf("The quota on %s (rule %d of %s)", q.Prefix, q.Rule, SharesSetting)
}
