package backend

import (
	"reflect"
	"testing"
)

// Programs written against the first release may compare configurations or use them as map keys.
func TestConfigIsComparable(t *testing.T) {
	if !reflect.TypeFor[Config]().Comparable() {
		t.Error("Config has a field that cannot be compared")
	}
}
