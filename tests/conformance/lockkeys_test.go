//go:build integration || long

package conformance

import (
	"encoding/base64"
	"regexp"

	clientv3 "go.etcd.io/etcd/client/v3"
)

var (
	lockSuffix = regexp.MustCompile(`(/-?[0-9a-f]+)-[0-9a-f]{16}\b`)
	encodedKey = regexp.MustCompile(`"key":"([A-Za-z0-9+/=]+)"`)
)

// withoutLockSuffixes replaces the unique keys of locks with etcd's, also in JSON.
func withoutLockSuffixes(text string) string {
	text = encodedKey.ReplaceAllStringFunc(text, func(field string) string {
		key, err := base64.StdEncoding.DecodeString(encodedKey.FindStringSubmatch(field)[1])
		if err != nil || !lockSuffix.Match(key) {
			return field
		}
		return `"key":"` + b64(lockSuffix.ReplaceAllString(string(key), "$1")) + `"`
	})
	return lockSuffix.ReplaceAllString(text, "$1")
}

// lockKey returns the key that this server has in place of etcd's key plain.
func (s *lockSide) lockKey(plain string) string {
	r, err := s.c.Get(s.ctx, plain+"-", clientv3.WithPrefix())
	if err != nil || len(r.Kvs) == 0 { // the scripts also unlock as users without permissions
		return plain
	}
	return string(r.Kvs[0].Key)
}
