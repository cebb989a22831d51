package members

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// TestEndShadow checks that a shadow node is removed completely unless its daemon is running, and that a real
// node is never removed.
func TestEndShadow(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	_, err := RemoveShadowNode(t.Context(), m.paths)
	clustertest.RequireError(t, err, "not a node of a shadow cluster")

	if _, err := Init(t.Context(), m.initOptions("prod")); err != nil {
		t.Fatal(err)
	}
	before := len(clustertest.SnapshotDir(t, m.root))
	_, err = RemoveShadowNode(t.Context(), m.paths)
	clustertest.RequireError(t, err, "is not a shadow cluster, so nothing was removed")
	if after := len(clustertest.SnapshotDir(t, m.root)); after != before {
		t.Errorf("a non-shadow node had %d files before the refused command and has %d now", before, after)
	}

	m = newMachine(t)
	o := m.initOptions("prod")
	o.Shadow = true
	if _, err := Init(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	run, err := os.MkdirTemp("", "pkt-") // short, because a socket path is limited to 107 bytes
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(run)
	m.paths.Socket = filepath.Join(run, "p.sock")
	ln, err := net.Listen("unix", m.paths.Socket)
	if err != nil {
		t.Fatal(err)
	}
	_, err = RemoveShadowNode(t.Context(), m.paths)
	clustertest.RequireError(t, err, "the daemon is still listening")
	ln.Close()
	if notes, err := RemoveShadowNode(t.Context(), m.paths); err != nil || len(notes) != 1 {
		t.Fatalf("%q, %v", notes, err)
	}
	if _, err := RemoveShadowNode(t.Context(), m.paths); !errors.Is(err, config.ErrNotANode) {
		t.Errorf("a second removal returned %v, want ErrNotANode", err)
	}
	if _, err := Init(t.Context(), m.initOptions("prod")); err != nil {
		t.Errorf("the machine cannot become a real node: %v", err)
	}
}
