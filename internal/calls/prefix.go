package calls

import (
	"cmp"
)

const prefixBytesMax = 64

// Prefix returns a key's directory, with at most two levels, such as /registry/pods/. A key without one ends at its
// first colon, if it has one.
func Prefix[T string | []byte](key T) T {
	key = key[:min(len(key), prefixBytesMax)]
	end := 0
	for i, levels := 0, 0; i < len(key) && levels < 2; i++ {
		if key[i] == '/' && i > 0 {
			end, levels = i+1, levels+1
		} else if key[i] == ':' && end == 0 {
			end = i + 1
		}
	}
	return key[:cmp.Or(end, len(key))]
}
