package saved

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"unicode/utf16"
)

func TestResultsAreReadInWindowsEncodings(t *testing.T) {
	const text = "\ufeff{\"format\": 1,\r\n\"unit\": \"µs\"}\r\n"
	inUTF16 := func(order binary.AppendByteOrder) (data []byte) {
		for _, unit := range utf16.Encode([]rune(text)) {
			data = order.AppendUint16(data, unit)
		}
		return data
	}
	for name, data := range map[string][]byte{
		"UTF-8": []byte(text), "UTF-16LE": inUTF16(binary.LittleEndian), "UTF-16BE": inUTF16(binary.BigEndian),
	} {
		path := filepath.Join(t.TempDir(), "results.json")
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Read[struct{ Unit string }](path); err != nil || got.Unit != "µs" {
			t.Errorf("%s: got %v, error %v", name, got, err)
		}
	}
}

func TestOnlyNewResultsMayReplaceTheEarlierOnes(t *testing.T) {
	dir := t.TempDir()
	earlier, link := filepath.Join(dir, "earlier.json"), filepath.Join(dir, "link.html")
	err := errors.Join(os.WriteFile(earlier, []byte("{}"), 0o600), os.Symlink(earlier, link))
	if err != nil {
		t.Fatal(err)
	}
	for _, report := range []string{earlier, link} {
		if CheckWritable(earlier, "", "", report) == nil {
			t.Errorf("the report %s may overwrite the earlier results", report)
		}
	}
	err = errors.Join(CheckWritable(earlier, earlier, filepath.Join(dir, "new.html")), CheckWritable("", "", earlier))
	if err != nil {
		t.Error(err)
	}
}

func TestLinksToAMissingFileAreNotApartFromIt(t *testing.T) {
	t.Chdir(t.TempDir())
	err := errors.Join(os.Symlink("new", "link"), os.Symlink("link", "chain"), os.Symlink(".", "here"),
		os.Symlink("loop", "loop"))
	if err != nil {
		t.Fatal(err)
	}
	others := map[string]bool{"link": false, "chain": false, "here/new": false, "old": true, "loop": true}
	for other, apart := range others {
		if err := CheckApart("new", other); (err == nil) != apart {
			t.Errorf("%s: got %v", other, err)
		}
	}
}
