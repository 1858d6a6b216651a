package procfs

import "testing"

func TestWritesOfADevice(t *testing.T) {
	const stat = "   101    2   3003    4   505    6   7007    8    0   10   11   12   0   14   15   16   17\n"
	if got, want := parseWrites(stat), (Writes{Operations: 505, Bytes: 7007 * 512}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := parseWrites(""); got != (Writes{}) {
		t.Errorf("got %+v without a device, want none", got)
	}
}
