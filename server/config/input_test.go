package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestNestingIsLimited(t *testing.T) {
	for levels, refused := range map[int]bool{16: false, 17: true, 9000: true} {
		for open, end := range map[string]string{"[": "]", "{a: ": "}"} {
			text := "other: " + strings.Repeat(open, levels-1) + "1" + strings.Repeat(end, levels-1)
			_, err := new(Outcome).parseFile([]byte(text))
			if (err != nil) != refused || refused && !strings.Contains(err.Error(), "more than 16 levels") {
				t.Errorf("%d levels of %q give %v", levels, open, err)
			}
		}
	}
}

func TestPathAsRotationConfigGetsAHint(t *testing.T) {
	_, err := (&Config{LogRotationJSON: "policy.json"}).Rotation()
	if !strings.Contains(fmt.Sprint(err), "takes the JSON itself") {
		t.Errorf("got %v", err)
	}
}
