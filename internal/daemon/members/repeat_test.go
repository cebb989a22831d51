package members

import (
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// expectDifferences checks that err lists exactly the given differences, each with a way to make the change.
func expectDifferences(t *testing.T, err error, want ...config.Difference) {
	t.Helper()
	conflict, ok := errors.AsType[*config.ConflictError](err)
	if !ok {
		t.Fatalf("got %v, want a conflict", err)
	}
	if d := cmp.Diff(want, conflict.Differences, cmpopts.IgnoreFields(config.Difference{}, "Action")); d != "" {
		t.Error(d)
	}
	for _, d := range conflict.Differences {
		if d.Action == "" {
			t.Errorf("the difference in %s has no action", d.Setting)
		}
	}
}

func TestRepeatedInit(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	o := m.initOptions("prod")
	o.Port, o.Watchdog, o.Witness = 7000, config.WatchdogOff, "bmc"
	first, err := Init(t.Context(), o)
	if err != nil || first.Repeat != nil {
		t.Fatal(first, err)
	}
	before := clustertest.SnapshotDir(t, m.root)

	omitted := config.InitOptions{Paths: m.paths, Cluster: "prod", Name: "host", Port: config.DefaultPort, NoStart: true,
		Omitted: []string{"name", "port", "watchdog", "witness"}}
	for _, o := range []config.InitOptions{o, omitted} {
		res, err := Init(t.Context(), o)
		if err != nil || res.Repeat == nil || *res.Repeat != (config.Repeat{Node: "node1"}) ||
			res.ClusterID != first.ClusterID || res.Fingerprint != first.Fingerprint || res.JoinCommand != "" {
			t.Errorf("Init(%+v) = %+v, %v", o, res, err)
		}
	}

	other := config.InitOptions{Paths: m.paths, Cluster: "test", Name: "node2", Port: config.DefaultPort, Shadow: true, NoStart: true,
		Links: []config.Link{{Interface: "eth9", Addr: netip.MustParseAddr("192.0.2.1")}}}
	_, err = Init(t.Context(), other)
	expectDifferences(t, err,
		config.Difference{Setting: "cluster", Current: "prod", Requested: "test"},
		config.Difference{Setting: "shadow", Current: "false", Requested: "true"},
		config.Difference{Setting: "witness", Current: "bmc", Requested: "none"},
		config.Difference{Setting: "name", Current: "node1", Requested: "node2"},
		config.Difference{Setting: "links", Current: "lo=127.0.0.1", Requested: "eth9=192.0.2.1"},
		config.Difference{Setting: "port", Current: "7000", Requested: "6940"},
		config.Difference{Setting: "watchdog", Current: "off", Requested: "auto"})
	if code := control.ExitCode(err); code != control.ExitDegraded {
		t.Errorf("a conflict has exit code %d", code)
	}
	omitted.Cluster = "test"
	_, err = Init(t.Context(), omitted)
	expectDifferences(t, err, config.Difference{Setting: "cluster", Current: "prod", Requested: "test"})
	if code := control.ExitCode(err); code != control.ExitUsage {
		t.Errorf("a conflict without links has exit code %d", code)
	}
	if d := cmp.Diff(before, clustertest.SnapshotDir(t, m.root)); d != "" {
		t.Errorf("a repeated init changed something: %s", d)
	}

	// An init that is killed just after it has written the node configuration leaves its staging directory.
	if err := os.Mkdir(filepath.Join(m.paths.StateDir, stagePrefix+"1"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, resumed := range []bool{true, false} {
		if res, err := Init(t.Context(), o); err != nil || res.Repeat.Resumed != resumed {
			t.Errorf("Init = %+v, %v; want Resumed %t", res.Repeat, err, resumed)
		}
	}
}

// TestRepeatedJoinWithoutCluster checks that the token alone identifies the cluster if no node can be reached.
func TestRepeatedJoinWithoutCluster(t *testing.T) {
	t.Parallel()
	m, other := newMachine(t), newMachine(t)
	tokenOf := func(m machine) string {
		if _, err := Init(t.Context(), m.initOptions("prod")); err != nil {
			t.Fatal(err)
		}
		ca, err := pki.LoadCA(filepath.Join(m.paths.StateDir, PKIDir))
		if err != nil {
			t.Fatal(err)
		}
		expired, err := pki.NewToken(ca.Fingerprint(), time.Minute, time.Now().Add(-time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		return expired.Text
	}
	o := m.joinOptions(tokenOf(m))
	if res, err := Join(t.Context(), o); err != nil || res.Repeat == nil || res.Repeat.Resumed || res.Cluster != "prod" {
		t.Errorf("Join = %+v, %v", res, err)
	}
	o.Token, o.Role = tokenOf(other), config.RoleWitness
	_, err := Join(t.Context(), o)
	expectDifferences(t, err,
		config.Difference{Setting: "cluster", Current: "prod", Requested: "the different cluster that created the token"},
		config.Difference{Setting: "role", Current: "member", Requested: "witness"})
}

// TestRepeatedInitWithoutKeys checks that a node configuration alone does not pass for a complete node.
func TestRepeatedInitWithoutKeys(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	if _, err := Init(t.Context(), m.initOptions("prod")); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(m.paths.StateDir); err != nil {
		t.Fatal(err)
	}
	// The state directory may only be unmounted, so the error must not suggest deleting it.
	_, want := LoadFiles(m.paths)
	if res, err := Init(t.Context(), m.initOptions("prod")); err == nil || !strings.HasSuffix(err.Error(), want.Error()) {
		t.Errorf("Init = %+v, %v; want the error %q", res, err, want)
	}
}

// FuzzRepeatFiles checks that a repeated init or join survives damaged state files.
func FuzzRepeatFiles(f *testing.F) {
	f.Add([]byte(`{"witness":"bmc"}`))
	f.Add([]byte(`[{"name":"node1","links":[{"interface":"eth0"}]}]`))
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, b []byte) {
		if err := os.WriteFile(filepath.Join(dir, bootstrapFile), b, 0o600); err != nil {
			t.Fatal(err)
		}
		n := existingNode{paths: config.Paths{StateDir: dir, Socket: filepath.Join(dir, "absent.sock")}}
		n.compareWitness(t.Context(), "bmc")
		if !json.Valid(b) && (len(n.notes) != 1 || len(n.differences) != 0) {
			t.Errorf("a damaged file gave the notes %q and the differences %v, want only one note", n.notes, n.differences)
		}
		var peers []Peer
		_ = json.Unmarshal(b, &peers)
		if isPeerAddress(config.JoinOptions{}, peers) {
			t.Error("a join without addresses matched a peer")
		}
	})
}
