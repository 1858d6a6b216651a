package joining

import (
	"os"
	"path/filepath"
	"testing"

	"sluice/server/config"
)

func TestPasswordFileIsReadAsText(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	args := []string{"sluice", "--initial-cluster-state=auto", "--" + passwordSetting + "=" + path}
	out := config.Parse(config.Input{Args: args})
	if out.Config == nil {
		t.Fatalf("%+v", out)
	}
	for content, want := range map[string]string{
		"pw": "pw", "\ufeffpw\r\n": "pw", "\xff\xfep\x00w\x00\r\x00\n\x00": "pw", "p\xe9\n": "p\xe9",
		"p\x00w\x00": "", "p\rw": "", "\ufeff\n": "", // refused
	} {
		err := os.WriteFile(path, []byte(content), 0o600)
		if err != nil {
			t.Fatal(err)
		}
		got, err := readPassword(out.Config)
		if (err != nil) != (want == "") || err == nil && got != want {
			t.Errorf("%q gives %q, %v; want %q", content, got, err, want)
		}
	}
}
