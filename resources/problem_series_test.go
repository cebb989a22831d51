package resources

import "testing"

func TestLostProbeAgesOnlyItsOwnFailure(t *testing.T) {
	lost := Problem{ID: "check", Op: OpMonitor, FailedProbes: 1}
	crash := Problem{ID: "app", Op: OpMonitor, Failed: true}
	for name, c := range map[string]struct {
		first, next Problem
		want        bool
	}{
		"the check fails":                   {lost, Problem{ID: "check", Op: OpMonitor, Failed: true}, true},
		"the next probe is slow":            {lost, Problem{ID: "check", Op: OpMonitor}, false},
		"another resource fails":            {lost, crash, false},
		"another resource has recovered":    {crash, lost, false},
		"the failed check causes a restart": {Problem{ID: "check", FailedProbes: 2, Failed: true}, Problem{ID: "app", Op: OpStart}, true},
	} {
		if got := c.next.continues(&c.first); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
