package lbtest

import "testing"

func TestUnexplained(t *testing.T) {
	ok := func(node string, sent, received int64) Sample { return Sample{node, sent, received, 200} }
	for _, c := range []struct {
		name    string
		owners  []string
		samples []Sample
		want    bool
	}{
		{"a failover", []string{"a", "b"}, []Sample{ok("a", 1, 2), ok("b", 3, 4), {"a", 5, 6, 503}}, false},
		{"a slow response from before the failover", []string{"a", "b"}, []Sample{ok("b", 3, 4), ok("b", 5, 6), ok("a", 1, 9)}, false},
		{"requests that touch", []string{"a", "b"}, []Sample{ok("b", 3, 4), ok("a", 4, 5)}, false},
		{"the old owner answers once more", []string{"a", "b"}, []Sample{ok("a", 1, 2), ok("b", 3, 4), ok("a", 5, 6)}, true},
		{"the group has really returned", []string{"a", "b", "a"}, []Sample{ok("a", 1, 2), ok("b", 3, 4), ok("a", 5, 6)}, false},
		{"more changes than moves", []string{"a", "b", "a"}, []Sample{ok("b", 3, 4), ok("a", 5, 6), ok("b", 7, 8)}, true},
		{"a node that never owned the group", []string{"a"}, []Sample{ok("a", 1, 9), ok("c", 2, 3)}, true},
	} {
		if s, got := Unexplained(c.samples, c.owners); got != c.want {
			t.Errorf("%s: got %t (%+v), want %t", c.name, got, s, c.want)
		}
	}
}
