package address

import "testing"

func TestSameURL(t *testing.T) {
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"http://[::1]:2380", "http://[0:0:0:0:0:0:0:0001]:2380", true},
		{"http://[2001:DB8::A]:1", "HTTP://[2001:db8:0::a]:1", true},
		{"http://[::ffff:10.0.0.1]:1", "http://10.0.0.1:1", true},
		{"http://Node-1.example:02380", " http://node-1.EXAMPLE:2380", true},
		{"http://user:password@a:1", "http://a:1", true},
		{"unix:///run//a.sock", "unix:///run/./a.sock", true},
		{"unix://A:1", "unix://a:1", false},
		{"unix:a", "unix:b", false},
		{"http://a:1", "https://a:1", false},
		{"http://a:1", "http://a:10", false},
		{"http://a.:1", "http://a:1", false}, // only the second uses the DNS search list
		{"http://[fe80::1%25eth0]:1", "http://[fe80::1%25eth1]:1", false},
		{"http://localhost:1", "http://127.0.0.1:1", false},
		{"%", "%%", false},
	} {
		if got := SameURL(c.a, c.b); got != c.same {
			t.Errorf("SameURL(%q, %q) = %t", c.a, c.b, got)
		}
	}
}
