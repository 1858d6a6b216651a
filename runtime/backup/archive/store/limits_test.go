package store

import (
	"fmt"
	"strings"
	"testing"
)

func TestOversizedObjectIsRefused(t *testing.T) {
	data, err := readObject(strings.NewReader("abc"), 3)
	if string(data) != "abc" || err != nil {
		t.Errorf("got %q and %v", data, err)
	}
	_, err = readObject(strings.NewReader("abc"), 1<<30+1)
	if !strings.Contains(fmt.Sprint(err), "implausible object size") {
		t.Errorf("got %v", err)
	}
}

// It calls only the check, so that no failure can lead to a request for credentials.
func TestFilesThatTheLibraryReadsAreLimited(t *testing.T) {
	err := checkSizes("", "/dev/null")
	if err != nil {
		t.Error(err)
	}
	err = checkSizes("", "/dev/zero")
	if !strings.Contains(fmt.Sprint(err), "/dev/zero: file is larger than the limit of 64 MiB") {
		t.Errorf("got %v", err)
	}
}
