package chart

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

func TestEqualRatiosAreEquallyFarApartOnALogarithmicAxis(t *testing.T) {
	var svg strings.Builder
	lines := LogLines{X: make([]string, 5), Series: []Series{{Y: []float64{2, 20, 200, 0, math.NaN()}}}}
	if err := SVG(&svg, "", lines, LogLines{}); err != nil || regexp.MustCompile("NaN|Inf").MatchString(svg.String()) {
		t.Fatalf("%v in\n%s", err, svg.String())
	}
	var y []float64
	for _, mark := range regexp.MustCompile(`cy="(.*?)" r="4"><title>`).FindAllStringSubmatch(svg.String(), -1) {
		v, _ := strconv.ParseFloat(mark[1], 64) // 0 fails below
		y = append(y, v)
	}
	if len(y) != 4 || y[0] <= y[1] || math.Abs(y[0]-2*y[1]+y[2]) > 0.3 {
		t.Errorf("the marks are at %v", y)
	}
}
