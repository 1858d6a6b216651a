package saved

import (
	"encoding/binary"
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
