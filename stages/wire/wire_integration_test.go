//go:build integration || long

package wire

import (
	"testing"
)

// TestDecodersOnDamage: damaged messages are taken or refused as the generated code does.
func TestDecodersOnDamage(t *testing.T) {
	for seed := range uint64(3000) {
		g := newGen(seed)
		keyValues.check(t, g.damage(g.keyValue().Append(nil)))
		ranges.check(t, g.damage(g.rangeRequest().Append(nil)))
		puts.check(t, g.damage(g.put().Append(nil)))
		deletes.check(t, g.damage(g.deleteRange().Append(nil)))
		txns.check(t, g.damage(g.txn(2).Append(nil)))
		checkRequest(t, g.damage(g.request().Append(nil)))
	}
}
