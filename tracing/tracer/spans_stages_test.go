package tracer

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sluice/internal/cause"
	"sluice/tracing"
)

// build returns the spans of a request on a single member, in the times of its stamps.
func build(trip tracing.Trip, own Story, trails *tracing.Trails) *spanBuilder {
	b := &spanBuilder{t: NewTracer(Config{}), local: &Home{ID: 1, Trails: trails}}
	b.request(new(b.t.partOf(&request{trip: trip})), &own)
	return b
}

// spansOf returns the spans of a request whose stamps are in trails, as "parent/name from-to" in milliseconds.
func spansOf(trip tracing.Trip, own Story, trails *tracing.Trails) (lines []string) {
	trip.Context = tracing.NewTrace(1)
	s := build(trip, own, trails)
	names := map[[8]byte]string{}
	for _, span := range s.spans[1:] {
		names[span.ID] = span.Name
		from, to := (span.Start-ms(0))/1e6, (span.End+spanGap-ms(0))/1e6
		lines = append(lines, fmt.Sprintf("%s/%s %d-%d", names[span.Parent], span.Name, from, to))
	}
	return lines
}

func TestStageSpansCoverTheServiceTime(t *testing.T) {
	got := spansOf(put(40, 41), Story{
		Append: stamp(5, 6), Persisted: []tracing.Stamp{disk(2, 19, 1, 10)}, Persist: disk(20, 30, 2, 7), Commit: stamp(1, 9),
		Apply: stamp(31, 32),
	}, tracing.NewTrails(0))
	want := []string{
		"/replicate-wait 3-5", "/replicate 5-6", "/persist-wait 6-20", "/persist 20-30", "persist-wait/fsync 9-19",
		"persist/write 21-23", "persist/fsync 23-30", "/commit 30-31", "/apply 31-32", "/reply 32-41",
	}
	if !slices.Equal(got[3:], want) {
		t.Errorf("got  %q\nwant %q", got[3:], want)
	}
}

func TestOnlyAwaitedWatchEventsAreTraced(t *testing.T) {
	own := Story{Append: stamp(3, 4), Persist: disk(4, 6, 1, 1), Commit: stamp(1, 7), Apply: stamp(7, 8)}
	for name, c := range map[string]struct {
		watch, sent tracing.Stamp
		want        []string
	}{
		"a watcher waits":        {stamp(8, 9), stamp(8, 12), []string{"apply/watch 8-9", "watch/sent 8-12"}},
		"a slow watcher waits":   {stamp(50, 51), stamp(50, 90), []string{"apply/watch 50-51", "watch/sent 50-90"}},
		"no watcher":             {stamp(95, 96), tracing.Stamp{}, nil},
		"a watcher starts later": {stamp(95, 96), stamp(200, 201), nil},
		"an earlier request's":   {stamp(-500, -499), stamp(-500, -498), nil},
	} {
		trails, trip := tracing.NewTrails(0), put(9, 10)
		trip.Revision = 7
		trails.Watch.Record(c.watch)
		trails.Sent.Record(c.sent)
		got := slices.DeleteFunc(spansOf(trip, own, trails), func(s string) bool { return !strings.Contains(s, "watch") })
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestCallSpanFollowsTheConventions(t *testing.T) {
	for header, want := range map[string]string{"v=1, w=2": "v=1,w=2", "not a tracestate": ""} {
		trip := tracing.Trip{Method: "/etcdserverpb.KV/Put", Context: tracing.NewTrace(1), State: header, Client: "[::1]:32940"}
		s := build(trip, Story{}, tracing.NewTrails(0))
		call := s.spans[0]
		if call.State != want {
			t.Errorf("tracestate %q became %q, want %q", header, call.State, want)
		}
		if !slices.Contains(call.Attrs, tracing.Attr{Key: "client.address", Text: "::1"}) ||
			!slices.Contains(call.Attrs, tracing.Attr{Key: "client.port", Number: 32940}) {
			t.Errorf("attributes %+v", call.Attrs)
		}
	}
}

func TestSamplerCanOverrideTheClient(t *testing.T) {
	const header = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-"
	for flags, samples := range map[string]int{"00": 1_000_000, "01": 0} {
		tracer := NewTracer(Config{Samples: samples, Spans: 1000, Exporter: &kept{}, IgnoreParent: true})
		if c := tracer.Start(header + flags); c.Sampled != (samples > 0) || !c.Valid() {
			t.Errorf("flags %s at rate %d: %+v", flags, samples, c)
		}
	}
}

// The names are read from the constants in the source, so that a new one cannot be forgotten here.
func TestManualListsEverySpanAndVerdict(t *testing.T) {
	read := func(file string) string {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	manual := read("../../docs/tracing.md")
	listed := func(heading, name string) {
		_, section, _ := strings.Cut(manual, "\n## "+heading+"\n")
		section, _, _ = strings.Cut(section, "\n## ")
		if !regexp.MustCompile("(?m)^\\|[^|]*`" + name + "`").MatchString(section) {
			t.Errorf("docs/tracing.md has no row for %q under %q", name, heading)
		}
	}
	constants := regexp.MustCompile(`(?m)^\s*(?:const )?(part|span|blame|Verdict)[A-Z]\w*\s*= "([^"]+)"`)
	files, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), ".go") {
			continue
		}
		for _, match := range constants.FindAllStringSubmatch(read(file.Name()), -1) {
			found++
			kind, name := match[1], match[2]
			if kind != "span" && (kind != "part" || cause.Of(name) != cause.Unknown) {
				row := "(?m)^\\| `" + cause.Of(name) + "` \\|[^|]*`" + name + "`|as `" + name + "`"
				if cause.Of(name) == name {
					row += "|`" + name + "`.* are both verdicts and causes"
				}
				if !regexp.MustCompile(row).MatchString(read("../../docs/slow.md")) {
					t.Errorf("docs/slow.md does not list the verdict %q with the cause %q", name, cause.Of(name))
				}
			}
			if kind == "span" || kind == "part" || name == VerdictPassword {
				listed("Spans", name)
			}
		}
	}
	if found < 30 {
		t.Errorf("found only %d names in the source", found)
	}
}
