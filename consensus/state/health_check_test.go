package state

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

func testCheck(target string) ResourceConfig {
	return ResourceConfig{ID: "tcp:web:port", Monitor: time.Second, Other: NewOther("tcp", target), Check: &HealthCheck{Rise: 1, Fall: 3}}
}

// A changed check is on trial like a new resource, and restarts none of the resources after it.
func TestChangedCheckLeavesServicesRunning(t *testing.T) {
	service := ResourceConfig{ID: "systemd:web", Systemd: &SystemdResource{Unit: "web"}}
	old := []ResourceConfig{testCheck("a"), service}
	tuned := testCheck("a")
	tuned.Monitor, tuned.Check.Fall = time.Minute, 9
	for _, tc := range []struct {
		check   ResourceConfig
		onTrial bool
	}{{testCheck("b"), true}, {tuned, false}} {
		g, now := &Group{Phase: PhaseStarted, Held: old}, []ResourceConfig{tc.check, service}
		applyContext{s: &State{Format: Format}}.recordAddedResources(g, now)
		if restarted := ResourcesToRestart(old, now, false); restarted != nil || (g.FindAdded(tc.check.ID) != nil) != tc.onTrial {
			t.Errorf("restarted %v and added %v, want no restart and onTrial=%v", restarted, g.Added, tc.onTrial)
		}
	}
}

func TestInvalidHealthChecks(t *testing.T) {
	for name, damage := range map[string]func(*ResourceConfig){
		"a file system":   func(r *ResourceConfig) { r.Other, r.Filesystem = nil, &FilesystemResource{} },
		"a primary":       func(r *ResourceConfig) { r.Copies = Promoted },
		"no fall":         func(r *ResourceConfig) { r.Check.Fall = 0 },
		"unknown service": func(r *ResourceConfig) { r.Check.Services = []ids.Resource{"systemd:db"} },
	} {
		r := testCheck("a")
		g := &GroupConfig{Resources: []ResourceConfig{r}}
		if err := checkHealthCheck(g, &r); err != nil {
			t.Fatal(err)
		}
		if damage(&r); checkHealthCheck(g, &r) == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}
