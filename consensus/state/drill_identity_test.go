package state_test

import (
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestDrilledLevelMustStayComplete checks that the proof of two outlets together covers neither of them alone.
func TestDrilledLevelMustStayComplete(t *testing.T) {
	outlet := func(host string, level int) state.FenceDevice {
		return state.FenceDevice{ID: host, Level: level, IPMI: &state.IPMIOpts{Host: host}}
	}
	drilled := state.DrilledLevels{{outlet("a", 1), outlet("b", 1)}}
	for name, c := range map[string]struct {
		all  []state.FenceDevice
		want bool
	}{
		"unchanged":           {[]state.FenceDevice{outlet("a", 1), outlet("b", 1)}, true},
		"renumbered":          {[]state.FenceDevice{outlet("b", 2), outlet("a", 2), outlet("c", 1)}, true},
		"partner removed":     {[]state.FenceDevice{outlet("a", 1)}, false},
		"partner moved":       {[]state.FenceDevice{outlet("a", 1), outlet("b", 2)}, false},
		"partner readdressed": {[]state.FenceDevice{outlet("a", 1), outlet("c", 1)}, false},
		"added to the level":  {[]state.FenceDevice{outlet("c", 1), outlet("a", 1), outlet("b", 1)}, false},
	} {
		if got := drilled.Covers(c.all, c.all[0]); got != c.want {
			t.Errorf("%s: Covers = %t, want %t", name, got, c.want)
		}
	}
}
