//go:build integration

package node

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	exam "github.com/picket-ha/picket/cmd/picket/doctor"
)

// runDoctor runs picket doctor on the machine. It returns the findings of the given checks in the form "check
// level subject", and all findings.
func (m *testMachine) runDoctor(t *testing.T, checks ...string) (out []string, all []exam.Finding) {
	t.Helper()
	r := exam.RunChecks(t.Context(), exam.Options{Paths: m.paths, Version: Version})
	for _, f := range r.Findings {
		if slices.Contains(checks, f.Check) {
			out = append(out, strings.TrimSpace(fmt.Sprintf("%s %s %s", f.Check, f.Level, f.Subject)))
		}
	}
	return out, r.Findings
}

// nft changes the packet filter in the tests' network namespace.
func nft(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command("nft", args...).CombinedOutput(); err != nil {
		t.Fatalf("nft %v: %v: %s", args, err, out)
	}
}

// TestDoctor checks that picket doctor reports real faults on the affected nodes, and reports no others.
func TestDoctor(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("nft"); err != nil {
		t.Skip("needs nft to break the network")
	}
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	tc.waitForGroup("web")
	n1, n2 := tc.machines[0], tc.machines[1]
	checks := []string{"daemon", "node-file", "links", "link-beats", "tcp", "firewall", "mtu", "skew", "certificate", "fence-devices", "passwords", "versions", "quorum"}
	var all []exam.Finding
	waitForFindings := func(m *testMachine, want ...string) {
		t.Helper()
		eventually(t, waitTimeout, fmt.Sprintf("the doctor of %s says %q", m.name, want), func() bool {
			var got []string
			got, all = m.runDoctor(t, checks...)
			got = slices.DeleteFunc(got, func(s string) bool { return strings.Contains(s, " ok") })
			return slices.Equal(got, want)
		})
	}
	defer func() {
		if t.Failed() {
			t.Logf("%+v", all)
		}
	}()
	waitForFindings(n1)
	// Drop heartbeats from node2 to node1, but not in the other direction.
	nft(t, "add table inet t")
	nft(t, "add chain inet t in { type filter hook input priority 0; }")
	nft(t, "add", "rule", "inet", "t", "in", "ip", "saddr", n2.addr.String(), "ip", "daddr", n1.addr.String(), "udp", "dport", fmt.Sprint(tc.port), "drop")
	waitForFindings(n1, "link-beats bad node2:lo", "firewall bad node2:lo")
	waitForFindings(n2, "link-beats bad node1:lo")
	if i := slices.IndexFunc(all, func(f exam.Finding) bool { return f.Check == "link-beats" && f.Level == exam.Bad }); !strings.Contains(all[i].Text, "outgoing UDP") {
		t.Errorf("node2 receives heartbeats but cannot send them, and the finding does not mention outgoing UDP: %+v", all[i])
	}
	nft(t, "delete table inet t")
	waitForFindings(n1)
	// Doctor on node1 reports a password file that has become unusable.
	if err := os.Chmod(tc.machines[2].passwordFile, 0o644); err != nil {
		t.Fatal(err)
	}
	got, _ := n1.runDoctor(t, "passwords")
	if !slices.Contains(got, "passwords bad node1") || !slices.Contains(got, "passwords bad node2") {
		t.Errorf("password file with mode 0644: got findings %q, want bad for node1 and node2", got)
	}
	if err := os.Chmod(tc.machines[2].passwordFile, 0o600); err != nil {
		t.Fatal(err)
	}
	// Without a daemon, doctor reports that, tests TCP itself, and skips the checks that it cannot perform
	// instead of passing them.
	n1.crash()
	got, _ = n1.runDoctor(t, "daemon", "tcp", "link-beats", "quorum", "passwords")
	if want := []string{"daemon bad", "link-beats skipped", "tcp ok", "passwords skipped", "quorum skipped"}; !slices.Equal(got, want) {
		t.Errorf("without the daemon: %q, want %q", got, want)
	}
	n1.start()
	tc.waitForVoters(3)
	tc.checkNoSecretsLeaked()
}
