package plan_test

import (
	"testing"

	"github.com/picket-ha/picket/consensus/plan"
)

// TestDeviceFactNamesItsNode checks that a check's error names the executor, because it is also displayed on
// other nodes.
func TestDeviceFactNamesItsNode(t *testing.T) {
	d := plan.DeviceFact{Executor: "node2", Detail: "password file cannot be opened on this node: no such file"}
	if got, want := d.Why(), "password file cannot be opened on node2: no such file"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
