package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

func parseWithPreferences(a, b string) (Cluster, error) {
	return ParseCluster("c.yaml", fmt.Appendf(nil, `cluster: demo
nodes: {n1: {}, n2: {}, n3: {}}
groups:
  a: {nodes: [n1, n2], %s resources: [{systemd: a.service}]}
  b: {nodes: [n1, n2], %s resources: [{systemd: b.service}]}
  c: {nodes: [n1, n2], after: b, resources: [{systemd: c.service}]}
`, a, b))
}

// TestPreferencesRequireTheirFormat checks that neither key reaches the Raft log while an older version may be reading it.
func TestPreferencesRequireTheirFormat(t *testing.T) {
	for _, key := range []string{"prefer_apart", "recover_with"} {
		c, err := parseWithPreferences(key+": b,", "")
		if err != nil {
			t.Fatal(err)
		}
		if format, what := state.RequiredFormat(&c.Config); format != 10 || what != key {
			t.Errorf("%s requires format %d because of %q", key, format, what)
		}
	}
}

func TestInvalidPreferencesAreRejected(t *testing.T) {
	for _, c := range []struct{ a, b, want string }{
		{"prefer_apart: a,", "", "lists itself"},
		{"recover_with: x,", "", "no such group"},
		{"recover_with: [b, c],", "", "name only one group"},
		{"prefer_apart: b,", "prefer_apart: a,", "could move forever"},
		{"prefer_apart: b,", "with: a,", "could move forever"},
		{"prefer_apart: c,", "after: a,", "could move forever"},
		{"prefer_apart: c, with: b,", "", "put the preference on that group"},
		{"recover_with: b, failback: true,", "", "'failback' would move it away"},
		{"recover_with: b, prefer_apart: b,", "", "give group b 'prefer_apart: a' instead"},
		{"recover_with: b,", "apart: a,", "'prefer_apart: a' in group b"},
	} {
		_, err := parseWithPreferences(c.a, c.b)
		if err == nil || !strings.HasPrefix(err.Error(), "c.yaml:4:") || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %s: got %v, want an error on line 4 with %q", c.a, c.b, err, c.want)
		}
	}
}
