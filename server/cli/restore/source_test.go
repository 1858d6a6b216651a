package restore

import (
	"strings"
	"testing"
)

func TestInitialRestoreTakesTheFlagsOfTheSource(t *testing.T) {
	const archive = "s3://bucket/prefix"
	got, err := ParseSource(archive, " --to-revision  5\n--identity \"/my keys/a\" --archive-credentials=own\n", "url", "x")
	a := got.Archive
	if err != nil || got.Target.Revision != 5 || !got.BumpByClock || a.URL != archive ||
		a.IdentityFile != "/my keys/a" || a.Endpoint != "url" || a.Credentials != "own" {
		t.Errorf("got %+v, %v", got, err)
	}
	for flags, want := range map[string]string{
		"--to-tim=x": "unknown flag", "--to-time=noon": "RFC 3339", "5": `argument "5"`, "--data-dir=d": "of the member",
		"--identity": "needs an argument", `--identity "a`: "quote",
	} {
		if _, err := ParseSource(archive, flags, "", ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", flags, err, want)
		}
	}
}

func TestTimelineHasTwoFlags(t *testing.T) {
	for _, flags := range []string{"--timeline t", "--history t"} {
		if got, err := ParseSource("s3://bucket/prefix", flags, "", ""); err != nil || got.Archive.History != "t" {
			t.Errorf("%s: got the timeline %q, %v", flags, got.Archive.History, err)
		}
	}
}
