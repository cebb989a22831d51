//go:build integration && slow

package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestFenceAgent checks failover with a fence agent as the only fence device, from the decision in the Raft log
// to the power command and its confirmation.
func TestFenceAgent(t *testing.T) {
	for _, p := range []string{"fence_apc_snmp", "ipmitool"} {
		if _, err := exec.LookPath(p); err != nil {
			t.Skipf("needs %s: not installed (make test provides it)", p)
		}
	}
	tc := newCluster(t)
	file, err := tc.WithFenceAgent(clusterFile(tc.Nodes, "", ""))
	if err != nil {
		t.Fatal(err)
	}
	if err := tc.Apply(t.Context(), file); err != nil {
		t.Fatal(err)
	}
	online := func(st cluster.Status) string {
		for _, n := range st.Nodes {
			if n.State != "online" || len(n.Fence) != 1 || n.Fence[0].State != "ok" {
				return n.Name + " is not online, or its fence device not well"
			}
		}
		return ""
	}
	for what, injectFault := range map[string]func(node string) error{
		"its daemon is killed": func(n string) error { return tc.Lab.Kill(t.Context(), n) },
		"it loses power":       func(n string) error { return tc.Lab.SetPower(t.Context(), n, false) },
	} {
		// This test cannot use runScenario, because a cluster whose fence devices are merely trusted is never
		// reported as healthy.
		st, err := tc.Await(t.Context(), settleTimeout, online)
		if err != nil {
			t.Fatal(err)
		}
		oldOwner := st.Group(cluster.WebGroup).Owner
		if err := injectFault(oldOwner); err != nil {
			t.Fatal(err)
		}
		if _, err := tc.AwaitWebGroupRunning(t.Context(), settleTimeout, func(owner string) bool { return owner != oldOwner }); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		all, err := tc.Fences(t.Context())
		if err != nil || len(all) == 0 {
			t.Fatalf("%s: no fence was recorded: %v", what, err)
		}
		f := all[len(all)-1]
		if f.Node != oldOwner || len(f.Attempts) == 0 || f.Attempts[0].Device != "agent-1" {
			t.Errorf("%s: %+v", what, f)
		}
		t.Logf("%s: %s, %s", what, f.Evidence, f.Attempts[0].Text)
		if err := tc.Lab.SetPower(t.Context(), oldOwner, true); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := tc.Picket(t.Context(), tc.Nodes[0], "config", "show"); err != nil ||
		!strings.Contains(out.Stdout, "fence_apc_snmp") {
		t.Errorf("%+v, %v", out, err)
	}
}
