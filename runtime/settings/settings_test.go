package settings

import (
	"errors"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// bench is a registry of two numbers and a text, whose values the test sees.
type bench struct {
	*Registry
	size, wait int64
	word       string
	logged     *observer.ObservedLogs
}

func newBench() *bench {
	core, logged := observer.New(zap.InfoLevel)
	b := &bench{size: 8, wait: int64(time.Second), word: "plain", logged: logged}
	b.Registry = New(Config{
		Logger: zap.New(core), Now: func() time.Time { return time.Unix(1000, 0) },
		Origin: func(name string) Origin {
			if name == "wait" {
				return FromFlag
			}
			return FromDefault
		},
	})
	b.Add(
		Number("wait", Duration, 0, int64(time.Minute), "A wait.", func() int64 { return b.wait }, func(n int64) { b.wait = n }),
		Number("size-bytes", Bytes, 1, 1<<30, "A size.", func() int64 { return b.size }, func(n int64) { b.size = n }),
		String("word", "A word.", func() string { return b.word }, func(s string) (func(), error) {
			if s == "" {
				return nil, errors.New("want a word")
			}
			return func() { b.word = s }, nil
		}),
	)
	return b
}

// A change holds, is listed with who made it and when, and logged with the old value and the new one.
func TestChange(t *testing.T) {
	b := newBench()
	got, err := b.Change([]Change{{"size-bytes", "1.5MiB"}, {"wait", "250ms"}}, "uid 7")
	if err != nil {
		t.Fatal(err)
	}
	if b.size != 3<<19 || b.wait != int64(250*time.Millisecond) {
		t.Errorf("size %d, wait %d", b.size, b.wait)
	}
	if len(got) != 2 || got[0].Value != "1536KiB" || got[0].Start != "8" || got[0].Origin != FromChange ||
		got[0].By != "uid 7" || !got[0].At.Equal(time.Unix(1000, 0)) {
		t.Errorf("answered %+v", got)
	}
	list := b.List()
	if len(list) != 3 || list[0].Name != "size-bytes" || list[1].Name != "wait" || list[2].Origin != FromDefault {
		t.Errorf("list %+v", list)
	}
	lines := b.logged.All()
	if len(lines) != 2 {
		t.Fatalf("%d lines logged", len(lines))
	}
	want := map[string]any{"setting": "wait", "old": "1s", "new": "250ms", "by": "uid 7"}
	for k, v := range want {
		if lines[1].ContextMap()[k] != v {
			t.Errorf("logged %v, want %v", lines[1].ContextMap(), want)
		}
	}
}

// One wrong value among several changes nothing, and everything that is wrong is named.
func TestChangeIsAllOrNothing(t *testing.T) {
	for _, c := range []struct {
		name    string
		changes []Change
		says    []string
	}{
		{"unknown", []Change{{"wait", "2s"}, {"size", "3"}}, []string{`unknown setting "size"`, "size-bytes"}},
		{"below", []Change{{"wait", "2s"}, {"size-bytes", "0"}}, []string{"size-bytes", "1 to 1GiB"}},
		{"above", []Change{{"wait", "2m"}}, []string{"wait", "0s to 1m0s"}},
		{"no number", []Change{{"wait", "2s"}, {"size-bytes", "big"}}, []string{`size-bytes="big"`, "64KiB"}},
		{"no duration", []Change{{"wait", "2"}}, []string{"100ms"}},
		{"text", []Change{{"wait", "2s"}, {"word", ""}}, []string{"want a word"}},
		{"twice", []Change{{"wait", "2s"}, {"wait", "3s"}}, []string{"set twice"}},
		{"all named", []Change{{"wait", "x"}, {"size-bytes", "y"}}, []string{"wait=", "size-bytes="}},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBench()
			_, err := b.Change(c.changes, "")
			if !errors.Is(err, ErrInvalid) {
				t.Fatalf("error %v", err)
			}
			for _, part := range c.says {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("%q does not say %q", err, part)
				}
			}
			if b.size != 8 || b.wait != int64(time.Second) || b.word != "plain" || b.logged.Len() != 0 {
				t.Errorf("changed: %d %d %s, %d lines", b.size, b.wait, b.word, b.logged.Len())
			}
		})
	}
}

// What a unit writes, it reads.
func TestUnitsReadWhatTheyWrite(t *testing.T) {
	for _, u := range []Unit{Messages, Entries, Bytes, Duration, PerSecond, PerMillion} {
		for _, n := range []int64{0, 1, 1023, 1024, 3 << 19, 1 << 30, 250_000, -1} {
			got, err := u.Parse(u.Format(n))
			if err != nil || got != n {
				t.Errorf("%s: %d is written %q and read %d, %v", u, n, u.Format(n), got, err)
			}
		}
	}
	for u, texts := range map[Unit][]string{
		Bytes: {"", "KiB", "1e300GiB", "NaNMiB", "12kb"}, Duration: {"5"}, Messages: {"1.5", "9e9"},
	} {
		for _, s := range texts {
			if n, err := u.Parse(s); err == nil {
				t.Errorf("%s: %q is read as %d", u, s, n)
			}
		}
	}
}
