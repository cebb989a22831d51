package harness

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestDistribution(t *testing.T) {
	var v []float64
	for i := range 100 {
		v = append(v, float64(100-i))
	}
	if s := NewDistribution(v); s != (Distribution{100, 50, 95, 99, 100, 1}) || strings.Join(s.Cells(0), " ") != "50 95 99 100" {
		t.Errorf("got %+v", s)
	}
	if s := strings.Join(NewDistribution(nil).Cells(1), " "); s != "- - - -" {
		t.Errorf("cells of an empty distribution = %s, want - - - -", s)
	}
}

func TestTable(t *testing.T) {
	if s := Table([]string{"a", "b"}, []string{"1", "2"}); s != "| a | b |\n|---|---|\n| 1 | 2 |\n" {
		t.Error(s)
	}
	want := regexp.MustCompile("^Command: `make soak`, commit \\S+, \\d+ cores, [0-9-]{10}; it took 1m\\d+s\\.$")
	if s := Provenance("make soak", time.Now().Add(-time.Minute)); !want.MatchString(s) {
		t.Error(s)
	}
}
