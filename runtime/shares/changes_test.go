package shares

import "testing"

func TestChangesNameTheRules(t *testing.T) {
	const a, b = "user=a:weight=5", "prefix=/b/:keys-max=1"
	for _, c := range [][3]string{
		{a, a + ";" + b, "the rule " + b + " was set"},
		{a + ";" + b, "user=a:weight=7", "the rule user=a:weight=7 was set; the rule " + b + " was removed"},
		{a + ";" + b, b + ";" + a, "the rules were reordered"},
	} {
		if got := Changes(c[0], c[1]); got != c[2] {
			t.Errorf("got %q, want %q", got, c[2])
		}
	}
}
