package status

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestRenderUpgrade checks that the status shows which version each node runs, the version to which a downgrade
// is possible, and the next step.
func TestRenderUpgrade(t *testing.T) {
	now := state.VersionWithFormat("9.0.0")
	for _, x := range []struct {
		format             int
		second             string
		text, back, action string
	}{
		{1, "0.1.0-dev", "9.0.0 on n1, n3; 0.1.0-dev on n2:", "0.1.0-dev", "upgrade n2, then run: picket upgrade finalize"},
		{7, now, "9.0.0 on n1, n2, n3: you can still downgrade to 0.1.0,", "0.1.0", "to complete the upgrade, run: picket upgrade finalize"},
	} {
		s := state.State{Format: x.format, Nodes: []state.Node{{Name: "n1", Version: now}, {Name: "n2", Version: x.second}, {Name: "n3", Version: now}}}
		if u := renderUpgrade(&s, time.Time{}); u == nil || !strings.HasPrefix(u.Text, x.text) || u.BackTo != x.back || u.Action != x.action {
			t.Errorf("format %d: %+v", x.format, u)
		}
	}
	for _, s := range []state.State{{}, {Format: state.Format, Nodes: []state.Node{{Name: "n1", Version: now}}}} {
		if u := renderUpgrade(&s, time.Time{}); u != nil {
			t.Errorf("renderUpgrade = %+v with no upgrade in progress, want nil", u)
		}
	}
}
