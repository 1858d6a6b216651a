package backend

import (
	"reflect"
	"testing"
)

// Programs written against the first release may compare configurations or use them as map keys.
func TestConfigIsComparable(t *testing.T) {
	if !reflect.ValueOf(Config{}).Comparable() { // reflect.TypeFor crashes the Go 1.26 linker here
		t.Error("Config has a field that cannot be compared")
	}
}
