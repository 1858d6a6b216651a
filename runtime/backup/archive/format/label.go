package format

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Plain stands for the keys of a base that is not encrypted.
const Plain = "none"

// Fingerprint names a set of public keys. A few keys are named by their last characters, which people can recognize.
func Fingerprint(keys []string) string {
	const suffixBytes, keysMax = 8, 8
	if len(keys) == 0 {
		return Plain
	}
	var suffixes []string
	for _, key := range keys {
		suffixes = append(suffixes, strings.ToLower(key[max(len(key)-suffixBytes, 0):]))
	}
	slices.Sort(suffixes)
	text := strings.Join(slices.Compact(suffixes), ".")
	if len(keys) > keysMax {
		sum := sha256.Sum256([]byte(text))
		return fmt.Sprintf("%d_keys_%x", len(keys), sum[:suffixBytes])
	}
	return text
}

// LabelName returns the name in PartDir of the empty object that says how many parts an upload has, and for which keys.
func LabelName(upload string, parts int, fingerprint string) string {
	return fmt.Sprintf("%s-of-%d-for-%s", upload, parts, fingerprint)
}

// UploadBound sorts after the names of an upload's parts and label, and before those of later uploads.
func UploadBound(upload string) string { return upload + "." }

// UploadOf returns the upload that a name in PartDir belongs to.
func UploadOf(name string) string { return name[:min(len(name), len(timeLayout)+len("-01234567"))] }

// Parts checks the names of an upload's objects in PartDir. fingerprint is empty for a base of release 0.3.0, which has
// no label, so the loss of its last parts does not show.
func Parts(upload string, names []string) (fingerprint string, complete bool) {
	count, present := 2, map[string]bool{} // the first part is empty
	for _, name := range names {
		present[name] = true
		label, isLabel := strings.CutPrefix(name, upload+"-of-")
		number, keys, _ := strings.Cut(strings.TrimPrefix(label, upload+"-"), "-for-")
		switch n, err := strconv.Atoi(number); {
		case err != nil || strings.HasSuffix(name, ".tmp"):
		case isLabel:
			count, fingerprint = max(count, n), keys
		default:
			count = max(count, n+1)
		}
	}
	for n := range count {
		if !present[PartName(upload, n)] {
			return fingerprint, false
		}
	}
	return fingerprint, true
}
