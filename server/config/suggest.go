package config

import (
	"strings"
	"unicode"

	"github.com/agnivade/levenshtein"

	"sluice/runtime/settings"
	"sluice/server/config/flagdoc"
)

// candidate is a name that a mistyped one may stand for.
type candidate struct {
	name       string // to compare with
	suggestion string // to show
}

// nearest returns the suggestion of the candidate that name most resembles, or "" if none is close. Case, separators
// and the prefix "experimental", which etcd 3.7 has dropped, do not count.
func nearest(name string, candidates []candidate) (suggestion string) {
	const nameBytesMax = 128
	name = strings.TrimPrefix(letters(name), "experimental")
	if len(name) > nameBytesMax {
		return ""
	}
	best := len(name)/4 + 2 // the smallest distance that is too large
	for _, c := range candidates {
		if d := levenshtein.ComputeDistance(name, letters(c.name)); d < best && 2*d < len(name) {
			best, suggestion = d, c.suggestion
		}
	}
	return suggestion
}

func letters(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// nearestFlag suggests a flag, in the form that spell gives it. Some old flags are feature gates now.
func nearestFlag(name string, spell func(flagName string) string) string {
	candidates := []candidate{{configFileFlag, spell(configFileFlag)}}
	for s := range settings.All() {
		if !s.FileOnly {
			candidates = append(candidates, candidate{s.Name, spell(s.Name)})
		}
	}
	if spell(checkConfigFlag) != EnvName(checkConfigFlag) {
		candidates = append(candidates, candidate{checkConfigFlag, spell(checkConfigFlag)})
	}
	return nearest(name, append(candidates, gateCandidates(spell("feature-gates")+"=")...))
}

// nearestKey suggests a dotted path in the configuration file. A key in the wrong section matches by its last part.
func nearestKey(key string) string {
	var paths, leaves []candidate
	for s := range settings.All() {
		for _, path := range s.Keys() {
			paths = append(paths, candidate{path, path}, candidate{s.Name, path})
			leaves = append(leaves, candidate{path[strings.LastIndex(path, ".")+1:], path})
		}
	}
	paths = append(paths, gateCandidates("feature-gates: ")...)
	dot := strings.LastIndex(key, ".")
	if section := key[:max(dot, 0)]; isSection(section) { // a long section name must not make every key look close
		var siblings []candidate
		for _, leaf := range leaves {
			if strings.HasPrefix(leaf.suggestion, section+".") {
				siblings = append(siblings, leaf)
			}
		}
		key, paths = key[dot+1:], append(siblings, paths...)
	}
	if suggestion := nearest(key, paths); suggestion != "" {
		return suggestion
	}
	return nearest(key[strings.LastIndex(key, ".")+1:], append(paths, leaves...))
}

func gateCandidates(prefix string) (candidates []candidate) {
	for _, g := range flagdoc.Gates {
		suggestion := prefix + g.Name + "=true"
		candidates = append(candidates, candidate{g.Name, suggestion}, candidate{"enable" + g.Name, suggestion},
			candidate{g.Name + "enabled", suggestion})
	}
	return candidates
}

// didYouMean appends a suggestion, if there is one, to a reason.
func didYouMean(reason, suggestion string) string {
	if suggestion == "" {
		return reason
	}
	return reason + "; did you mean " + suggestion + "?"
}
