package keepalived

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

// suggestionPattern matches a key with its value in single quotes, as the report and the comments quote them.
var suggestionPattern = regexp.MustCompile(`(?:^|[\s(])'([a-z_]+: [^']+)'`)

// suggestionPlaces are configurations in which HERE marks a place where an administrator may type a suggestion.
var suggestionPlaces = []string{
	"HERE",
	"groups:\n  g:\n    nodes: [a, b]\n    HERE\n    resources: [{ip: 10.0.0.1/24, interface: eth0}]",
	"groups:\n  g:\n    nodes: [a, b]\n    resources:\n      - HERE",
	"groups:\n  g:\n    nodes: [a, b]\n    resources:\n      - ip: fd00::1/64\n        interface: eth0\n        HERE",
}

// checkValid checks that the generated configuration passes 'picket config validate', and so does every setting that
// the report, the migration steps or a comment suggests. It returns those suggestions.
func checkValid(t *testing.T, r convert.Result) (suggestions []string) {
	t.Helper()
	file := r.ClusterFile()
	if _, err := converttest.Parse("x", []byte(file)); err != nil {
		t.Errorf("the generated configuration is invalid: %v\n%s", err, file)
	}
	comments := regexp.MustCompile(`(?m)(^|\s)# .*`).FindAllString(file, -1)
	for _, m := range suggestionPattern.FindAllStringSubmatch(strings.Join(slices.Concat(r.MigrationSteps(), comments), "\n")+converttest.FormatFindings(r), -1) {
		suggestions = append(suggestions, m[1])
		if !slices.ContainsFunc(suggestionPlaces, func(place string) bool {
			_, err := config.ParseCluster("x", []byte("cluster: c\nnodes: [a, b]\n"+strings.Replace(place, "HERE", m[1], 1)+"\n"))
			return err == nil
		}) {
			t.Errorf("the suggestion '%s' is not valid anywhere", m[1])
		}
	}
	return suggestions
}

// TestRareSuggestions covers the suggestions that the other inputs do not cause.
func TestRareSuggestions(t *testing.T) {
	const conf = `global_defs { vrrp_startup_delay 5 }
vrrp_script long { script "true LONG" }
vrrp_instance web {
	interface eth0
	virtual_ipaddress { fd00::1/64 preferred_lft forever }
	virtual_rules { from 10.0.0.0/8 table 1 }
	track_script { long }
}
virtual_server fwmark 1 {
	quorum_down "/usr/bin/pkill keepalived"
}
`
	r, err := Import([]Source{{Node: "a", Text: []byte(strings.Replace(conf, "LONG", strings.Repeat("x", maxCommandBytes), 1))}}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	suggestions := checkValid(t, r)
	for _, prefix := range []string{"heartbeat:", "source:", "script:", "checks: [{command:", "checks: [{tcp:"} {
		if !slices.ContainsFunc(suggestions, func(s string) bool { return strings.HasPrefix(s, prefix) }) {
			t.Errorf("no suggestion begins with %q: %q", prefix, suggestions)
		}
	}
}
