package members

import (
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// machine is a temporary directory that stands in for a machine on which picket has not been set up.
type machine struct {
	root  string
	paths config.Paths
	links []config.Link
}

func newMachine(t *testing.T) machine {
	root := t.TempDir()
	return machine{root, config.Paths{
		ConfigPath: filepath.Join(root, "etc", "node.yaml"),
		StateDir:   filepath.Join(root, "lib"),
		Socket:     filepath.Join(root, "run", "p.sock"),
	},
		[]config.Link{{Interface: "lo", Addr: netip.MustParseAddr("127.0.0.1")}}}
}

func (m machine) initOptions(cluster string) config.InitOptions {
	return config.InitOptions{Paths: m.paths, Name: "node1", Cluster: cluster, Links: m.links, Port: 6940, NoStart: true}
}

func (m machine) joinOptions(token string) config.JoinOptions {
	return config.JoinOptions{Paths: m.paths, Token: token, Name: "node1", Links: m.links, Port: 6940, NoStart: true}
}

// TestInit checks the files that Init creates and their permissions, and that Init runs again only on a machine
// that never became a node.
func TestInit(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	res, err := Init(t.Context(), m.initOptions("prod"))
	if err != nil {
		t.Fatal(err)
	}
	err = filepath.WalkDir(m.paths.StateDir, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		fi, err := d.Info()
		if err != nil {
			return err
		}
		want := fs.FileMode(0o600)
		switch {
		case d.IsDir():
			want = 0o700
		case d.Name() == "ca.pem", d.Name() == "node.pem": // certificates are public
			want = 0o644
		}
		if fi.Mode().Perm() != want {
			t.Errorf("%s has mode %v, want %v", p, fi.Mode().Perm(), want)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	conf, err := config.ReadNode(m.paths.ConfigPath)
	if err != nil {
		t.Fatal(err)
	}
	want := config.Node{
		Cluster:   "prod",
		ClusterID: res.ClusterID,
		Name:      "node1",
		Role:      "member",
		Links:     m.links,
		Port:      6940,
		Group:     "picket",
		Operators: config.DefaultOperators,
		LogLevel:  "info",
		Realtime:  "auto",
		Watchdog:  "auto",
	}
	if d := cmp.Diff(want, conf, cmp.Comparer(func(a, m netip.Addr) bool { return a == m }), cmp.Comparer(func(a, m netip.AddrPort) bool { return a == m })); d != "" {
		t.Errorf("node.yaml: %s", d)
	}
	dir := filepath.Join(m.paths.StateDir, PKIDir)
	ca, err := pki.LoadCA(dir)
	if err != nil {
		t.Fatal(err)
	}
	if ca.Fingerprint().String() != res.Fingerprint {
		t.Errorf("init says fingerprint %s, the CA on disk has %s", res.Fingerprint, ca.Fingerprint())
	}
	if _, err := pki.LoadRing(dir); err != nil {
		t.Error(err)
	}
	if id, err := pki.LoadNode(dir); err != nil || id.Node != "node1" || id.ClusterID() != res.ClusterID {
		t.Errorf("certificate: %+v, %v", id, err)
	}

	before := clustertest.SnapshotDir(t, m.root)
	_, err = Init(t.Context(), m.initOptions("other"))
	clustertest.RequireError(t, err, "already a picket node")
	_, err = Join(t.Context(), m.joinOptions("nonsense"))
	clustertest.RequireError(t, err, "already a picket node")
	if d := cmp.Diff(before, clustertest.SnapshotDir(t, m.root)); d != "" {
		t.Errorf("a refused init changed something: %s", d)
	}
	// Without the node configuration, the Raft store still shows that the machine was a node.
	if err := errors.Join(os.Remove(m.paths.ConfigPath), os.Mkdir(filepath.Join(m.paths.StateDir, RaftDir), 0o700)); err != nil {
		t.Fatal(err)
	}
	_, err = Init(t.Context(), m.initOptions("other"))
	clustertest.RequireError(t, err, "already contains node state")
	// With neither, the remaining files count as leftovers of an interrupted setup and are replaced.
	if err := os.Remove(filepath.Join(m.paths.StateDir, RaftDir)); err != nil {
		t.Fatal(err)
	}
	again, err := Init(t.Context(), m.initOptions("other"))
	if err != nil || again.ClusterID == res.ClusterID {
		t.Errorf("Init after an interrupted Init = %+v, %v; want a new cluster ID", again, err)
	}
}

// TestInitLeavesNothingWhenItFails checks that Init undoes its changes if the last step fails.
func TestInitLeavesNothingWhenItFails(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	if err := os.WriteFile(filepath.Dir(m.paths.ConfigPath), nil, 0o600); err != nil { // a file blocks the directory
		t.Fatal(err)
	}
	before := clustertest.SnapshotDir(t, m.root)
	_, err := Init(t.Context(), m.initOptions("prod"))
	clustertest.RequireError(t, err, "write the node configuration")
	if d := cmp.Diff(before, clustertest.SnapshotDir(t, m.root)); d != "" {
		t.Errorf("a failed init left files behind: %s", d)
	}
}

// TestSecondInitIsRefused checks that Init is refused while another setup is running in the same directory, and
// that after a completed setup the error names the existing node.
func TestSecondInitIsRefused(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	st, err := newStagingDir(m.paths)
	if err != nil {
		t.Fatal(err)
	}
	_, err = Init(t.Context(), m.initOptions("prod"))
	clustertest.RequireError(t, err, "another picket init or picket join is using it: wait")
	// Simulate the copy of the descriptor that a child process holds between fork and exec. It must not keep
	// the directory locked.
	inherited, err := unix.FcntlInt(st.lock.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(inherited)
	st.cleanUp()
	res, err := Init(t.Context(), m.initOptions("prod"))
	if err != nil {
		t.Fatal(err)
	}
	before := clustertest.SnapshotDir(t, m.root)
	_, err = Init(t.Context(), m.initOptions("second"))
	clustertest.RequireError(t, err, "this machine is already a picket node, node1 of cluster prod (id "+res.ClusterID+")")
	clustertest.RequireError(t, err, "cluster is prod, not second")
	if err := os.Remove(m.paths.ConfigPath); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(m.paths.StateDir, RaftDir), 0o700); err != nil {
		t.Fatal(err)
	}
	_, err = Init(t.Context(), m.initOptions("second"))
	clustertest.RequireError(t, err, "this machine was a picket node, node1 of cluster prod (id "+res.ClusterID+")")
	if after := clustertest.SnapshotDir(t, m.root); len(after) < len(before)-2 {
		t.Errorf("a refused init removed files: %s", cmp.Diff(before, after))
	}
}
