package reason

import "testing"

func TestCutHeading(t *testing.T) {
	for _, x := range []struct{ sentence, heading, rest string }{
		{"web is DOWN: the start failed: exit 1", "web is DOWN", "the start failed: exit 1"},
		{"web was stopped (on_fail: stop): exit 1", "web was stopped (on_fail: stop)", "exit 1"},
		{"the nodes differ (node1: 5MB, node2: 80MB)", "the nodes differ (node1: 5MB, node2: 80MB)", ""},
		{"ip:10.0.0.1) failed: no carrier", "ip:10.0.0.1) failed", "no carrier"},
	} {
		if heading, rest, found := CutHeading(x.sentence); heading != x.heading || rest != x.rest || found != (x.rest != "") {
			t.Errorf("CutHeading(%q) = %q, %q, %t, want %q, %q", x.sentence, heading, rest, found, x.heading, x.rest)
		}
	}
}
