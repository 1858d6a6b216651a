package replay

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
)

func TestIdentityIsReadAsPeopleSaveIt(t *testing.T) {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	text := "# public key: " + key.Recipient().String() + "\r\n" + key.String() + "\r\n"
	for name, content := range map[string]string{
		"UTF-16":       "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00",
		"concatenated": "\ufeff# old\n\ufeff" + text,
		"CR":           strings.ReplaceAll(text, "\n", ""),
	} {
		path := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := readIdentities(path); err != nil || len(got) != 1 {
			t.Errorf("%s: got %d keys, %v", name, len(got), err)
		}
	}
}
