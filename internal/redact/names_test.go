package redact

import (
	"encoding/json"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

func TestNamesHideArguments(t *testing.T) {
	group := func(name ids.Group, list ...ids.Resource) state.GroupConfig {
		g := state.GroupConfig{Name: name}
		for _, id := range list {
			g.Resources = append(g.Resources, state.ResourceConfig{ID: id})
		}
		return g
	}
	names := Names{}.Add([]state.GroupConfig{
		group("a", `script:/s/one::x y::"<z>"`, "script:/s/two::x", "script:/s/two::x::y", "ip:fd00::1", "follow:http://[::1]/a"),
		group("b", "script:/s/two", "follow:/s/two::x"),
		group("c", "script:/s/two::z"),
	})
	for text, want := range map[string]string{
		`script:/s/one::x y::"<z>" failed on n1`:        "script:/s/one failed on n1",
		"stop script:/s/two::x::y, script:/s/two::x: a": "stop script:/s/two@a#2, script:/s/two@a#1: a",
		"script:/s/two and (script:/s/two::z).":         "script:/s/two and (script:/s/two@c).",
		"script /s/two x y failed; script /s/two is up": "script /s/two failed; script /s/two is up",
		"follow:/s/two::x":                              "follow:/s/two",
		"ip:fd00::1 follow:http://[::1]/a":              "ip:fd00::1 follow:http://[::1]/a",
		"truncated: script:/s/one::x y::...\nnext":      "truncated: script:/s/one\nnext",
		"unknown: script:/s/two::xy z":                  "unknown: script:/s/two",
		"unknown: script:/s/two::x::other words":        "unknown: script:/s/two",
		"program:/bin/tell https://u:pw@h/ is down":     "program:/bin/tell https://u:***@h/ is down",
	} {
		if got := names.Hide(text); got != want || names.Hide(got) != got {
			t.Errorf("Hide(%q) = %q, and then %q; want %q both times", text, got, names.Hide(got), want)
		}
		data, _ := json.Marshal([]string{`a "quoted" \`, text})
		var got []string
		if err := json.Unmarshal(HideInJSON(data, names.Hide), &got); err != nil || got[0] != `a "quoted" \` || got[1] != want {
			t.Errorf("HideInJSON(%s) = %q, %v; want %q", data, got, err, want)
		}
	}
}
