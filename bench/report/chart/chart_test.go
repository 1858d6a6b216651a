package chart

import (
	"bytes"
	"encoding/xml"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func panels() []Panel {
	nan := math.NaN()
	x := []string{"1", "4", "<&\">"}
	return []Panel{
		Lines{"throughput", "ops/s", "--mailbox-persist", x, []Series{
			{"put", []float64{1000, nan, 25000}, []float64{900, nan, 20000}, []float64{1100, nan, 31234}}, {Name: "get", Y: []float64{0, 1, 2}},
		}},
		Stacks{"wait", "us", "x", x, []Series{{Name: "a", Y: []float64{1, 2, nan}}, {Name: "b", Y: []float64{3, 0, -1}}}},
		Heat{"p99", "us", "x", "y", x, []string{"8", "9"}, [][]float64{{1, 2, 3}, {nan, 5, 60000}}},
		Ratios{"CPU", "etcd / Sluice", []Ratio{{"put", 2.5, 2.2, 3}, {"get", 0.5, 0.4, 0.6}}},
	}
}

// Every drawing is well-formed XML whatever its names and values are, and every value can be read in it.
func TestDrawingsAreWellFormed(t *testing.T) {
	for _, some := range [][]Panel{panels(), nil, {Lines{X: []string{"1"}, Series: []Series{{Y: []float64{math.Inf(1)}}}}}} {
		var b bytes.Buffer
		if err := SVG(&b, `a "title" & more`, some...); err != nil {
			t.Fatal(err)
		}
		d := xml.NewDecoder(bytes.NewReader(b.Bytes()))
		for {
			_, err := d.Token()
			if err == io.EOF {
				break
			}
			if err != nil {
				t.Fatalf("%v in\n%s", err, b.String())
			}
		}
		if s := b.String(); strings.Contains(s, "NaN") || strings.Contains(s, "Inf") {
			t.Errorf("a value that is none is drawn: %s", s)
		}
		if some != nil && len(some) == 4 {
			for _, want := range []string{"31.2k", "60k", "2.5", "&lt;&amp;"} {
				if !strings.Contains(b.String(), want) {
					t.Errorf("%s is not in the drawing", want)
				}
			}
		}
	}
}

// A page holds drawing, words and tables, escaped, and asks nothing of the network.
func TestPageAndFiles(t *testing.T) {
	r := Report{"sweep <1>", []string{"on 2 CPUs & more"}, panels(), []Table{{[]string{"x"}, [][]string{{"<b>"}}}}}
	dir := t.TempDir()
	for name, want := range map[string][]string{
		"a.html": {"sweep &lt;1&gt;", "on 2 CPUs &amp; more", "<svg", "&lt;b&gt;"}, "a.svg": {"<svg"},
	} {
		path := filepath.Join(dir, name)
		if err := r.Store(path); err != nil {
			t.Fatal(err)
		}
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, w := range want {
			if !bytes.Contains(data, []byte(w)) {
				t.Errorf("%s lacks %q", name, w)
			}
		}
		outside := strings.Count(string(data), "http") - strings.Count(string(data), "http://www.w3.org/2000/svg")
		if outside != 0 || bytes.Contains(data, []byte("<script")) {
			t.Errorf("%s refers to something outside", name)
		}
	}
	if err := r.Store(""); err != nil {
		t.Error(err)
	}
	if err := r.Store(filepath.Join(dir, "none", "a.svg")); err == nil {
		t.Error("a file in a folder that is not there was written")
	}
}

// The rules of a scale are round, begin at 0 and reach the largest value.
func TestTicks(t *testing.T) {
	for most, want := range map[float64][]float64{
		1: {0, 0.2, 0.4, 0.6, 0.8, 1}, 9: {0, 2, 4, 6, 8, 10}, 1234: {0, 250, 500, 750, 1000, 1250}, 0: {0, 0.2, 0.4, 0.6, 0.8, 1},
	} {
		got := ticks(most)
		same := slices.EqualFunc(got, want, func(a, b float64) bool { return math.Abs(a-b) < 1e-9*max(1, b) })
		if !same {
			t.Errorf("ticks up to %v: %v, want %v", most, got, want)
		}
	}
}
