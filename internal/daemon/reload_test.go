package daemon

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/members"
	"github.com/picket-ha/picket/internal/daemon/node"
)

// TestCheck checks that Check fails if a file that a start needs is missing or corrupt, or if the Raft log may
// contain unsupported entries.
func TestCheck(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	paths := config.Paths{
		ConfigPath: filepath.Join(dir, "node.yaml"),
		StateDir:   filepath.Join(dir, "lib"),
		Socket:     filepath.Join(dir, "p.sock"),
	}
	if _, err := CheckCanStart(paths, 0); err == nil {
		t.Error("Check succeeded on a machine that is not a node")
	}
	if _, err := members.Init(t.Context(), config.InitOptions{
		Paths:   paths,
		Name:    "node1",
		Cluster: "prod",
		Links:   []config.Link{{Interface: "lo", Addr: netip.MustParseAddr("127.0.0.1")}},
		Port:    6940,
		NoStart: true,
	}); err != nil {
		t.Fatal(err)
	}
	if v, err := CheckCanStart(paths, state.RequiredLogKinds(state.Format)); err != nil || v != node.Version {
		t.Errorf("%q, %v", v, err)
	}
	if _, err := CheckCanStart(paths, state.RequiredLogKinds(state.Format)+1); err == nil ||
		!strings.Contains(err.Error(), "older than the one that runs") {
		t.Errorf("unsupported log entries: %v", err)
	}
	if _, err := CheckCanStart(paths, state.RequiredLogKinds(state.OldestWorkingFormat)); err != nil {
		t.Errorf("a reload from the previous release: %v", err)
	}
	if _, err := CheckCanStart(paths, state.RequiredLogKinds(state.OldestWorkingFormat-1)); err == nil ||
		!strings.Contains(err.Error(), "stop picket on all nodes") {
		t.Errorf("a reload that skips a release: %v", err)
	}
	for _, f := range []string{"pki/node.key", "pki/ca.pem", "pki/heartbeat.key", members.TimingFile, members.PeersFile, "seen.json"} {
		p := filepath.Join(paths.StateDir, f)
		was, _ := os.ReadFile(p)
		if err := os.WriteFile(p, []byte("{\"Interval\":"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := CheckCanStart(paths, 0); err == nil {
			t.Errorf("Check succeeded with a corrupt %s", f)
		}
		if was == nil {
			os.Remove(p)
		} else if err := os.WriteFile(p, was, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
