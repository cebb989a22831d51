package config

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// groupWithClientCheck returns a file whose last line has the given client check.
func groupWithClientCheck(value string) string {
	return specimenNodes + "groups:\n  web:\n    nodes: [node1, node2]\n    resources: [" + checkedVIP + "]\n    client_check: " + value + "\n"
}

func TestClientCheck(t *testing.T) {
	const s = time.Second
	for value, want := range map[string]state.ClientCheck{
		"{http: 'http://192.168.60.200/health?deep=1', status: 204}":                    {Target: "192.168.60.200/health", Interval: 2 * s, Timeout: 5 * s, Fall: 3, Rise: 1, Grace: 30 * s},
		"{tcp: '[fd00::1]:25', interval: 1s, timeout: 2s, fall: 4, rise: 5, grace: 0s}": {Target: "[fd00::1]:25", Interval: s, Timeout: 2 * s, Fall: 4, Rise: 5},
	} {
		c, err := ParseCluster("c.yaml", []byte(groupWithClientCheck(value)))
		if err != nil {
			t.Errorf("%s: %v", value, err)
			continue
		}
		g := c.Config.Groups[0]
		if want.Probe = g.ClientCheck.Probe; fmt.Sprint(*g.ClientCheck) != fmt.Sprint(want) || len(g.Resources) != 1 {
			t.Errorf("%s: got %+v and %d resources, want %+v and 1", value, *g.ClientCheck, len(g.Resources), want)
		}
		if format, _ := state.RequiredFormat(&c.Config); format != 9 {
			t.Errorf("%s: requires format %d, which nodes without client checks support", value, format)
		}
	}
}

// TestInvalidClientCheck checks that each mistake causes exactly one error, which points at the client check.
func TestInvalidClientCheck(t *testing.T) {
	for _, value := range []string{
		"", "true", "http://192.168.60.200/", "{}", "[{tcp: '10.0.0.1:80'}]", "{command: ok}", "{interval: 1s}",
		"{tcp: '10.0.0.1:80', http: 'http://10.0.0.1/'}", "{tcp: '10.0.0.1:80', status: 200}", "{tcp: '10.0.0.1:80', on_fail: fence}",
		"{tcp: '10.0.0.1:80', grace: -1s}", "{tcp: '10.0.0.1:80', fall: 0}", "{tcp: 10.0.0.1}",
		"{tcp: '127.0.0.1:80'}", "{tcp: 'localhost.:80'}", "{tcp: '0.0.0.0:80'}", "{http: 'http://localhost/'}", "{http: 'http://[::1]:8080/x'}",
	} {
		text := groupWithClientCheck(value)
		_, err := ParseCluster("c.yaml", []byte(text))
		if place := fmt.Sprintf("c.yaml:%d:", strings.Count(text, "\n")); err == nil || !strings.HasPrefix(err.Error(), place) || strings.Count(err.Error(), "c.yaml:") != 1 {
			t.Errorf("%s: got %v, want one error at %s", value, err, place)
		}
	}
}

func TestClientCheckLimit(t *testing.T) {
	text := specimenNodes + "groups:\n"
	for i := range state.MaxClientChecks + 2 {
		text += fmt.Sprintf("  g%d: {nodes: [node1, node2], resources: [{systemd: s%d}], client_check: {tcp: '10.0.0.1:80'}}\n", i, i)
	}
	if _, err := ParseCluster("c.yaml", []byte(text)); err == nil || strings.Count(err.Error(), "c.yaml:") != 1 {
		t.Errorf("got %v, want one error", err)
	}
}

func TestClientCheckOfColocatedGroup(t *testing.T) {
	text := groupWithClientCheck("{tcp: '10.0.0.1:80'}") + "    with: [db]\n  db: {nodes: [node1, node2], resources: [{systemd: db}]}\n"
	c, err := ParseCluster("c.yaml", []byte(text))
	if err != nil || !strings.Contains(strings.Join(c.Warnings, "\n"), "client_check") {
		t.Errorf("got the error %v and no warning about the client check", err)
	}
}
