//go:build long

package observe

import (
	"fmt"
	"testing"
	"time"

	"sluice/tests/testkit"
)

func TestPasswordHashingIsNamed(t *testing.T) {
	r := newReceiver(t)
	c := startOf(t, []string{testkit.Sluice(t)}, false, r.flags("--trace-slow=10ms", "--bcrypt-cost=11"), prioritize)
	member := c.Members[0]
	right(t, func() error {
		began := time.Now()
		if _, err := c.clients[member.Name].UserAdd(t.Context(), began.String(), "password"); err != nil {
			t.Fatal(err)
		}
		v, err := c.verdict(member, began, "UserAdd")
		if err != nil {
			return err
		}
		r.await(t, "the password span", func(id string, spans []span) bool {
			return id == v.Trace && has(spans, member.Name, "password")
		})
		if v.Blame != "password" {
			return fmt.Errorf("want the verdict password: %+v", v)
		}
		return nil
	})
}
