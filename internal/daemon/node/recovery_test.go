//go:build integration

package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// TestRejoinAfterStoreLoss checks the printed instructions for a node whose Raft store was copied, damaged or
// deleted. The node's files are moved away, and it rejoins under its old name with a token from another node,
// while the cluster configuration still names it.
func TestRejoinAfterStoreLoss(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	raft := func(m *testMachine) string { return filepath.Join(m.paths.StateDir, members.RaftDir) }
	for name, damage := range map[string]func(*testMachine) error{
		"copied":  func(m *testMachine) error { return replaceWithCopy(raft(m)) },
		"damaged": func(m *testMachine) error { return os.Truncate(filepath.Join(raft(m), "raft.db"), 100) },
		"gone":    func(m *testMachine) error { return os.Remove(filepath.Join(raft(m), "raft.db")) },
	} {
		m := tc.follower()
		if !m.shutdown() {
			t.Fatalf("%s: %s did not shut down gracefully", name, m.name)
		}
		if err := damage(m); err != nil {
			t.Fatal(err)
		}
		var condition string
		eventually(t, waitTimeout, "the others say why it does not start", func() bool {
			if err := m.tryStart(); err == nil || !strings.Contains(err.Error(), m.paths.RejoinInstructions(m.name)) {
				t.Fatalf("%s: got start error %v, want one with the rejoin instructions", name, err)
			}
			s, err := tc.waitForLeader().client.Status(t.Context())
			for _, c := range s.Conditions {
				if c.Code == "DAEMON_FAILS" {
					condition = c.Text
				}
			}
			return err == nil && condition != ""
		})
		if !strings.Contains(condition, "picket token create on another node") {
			t.Errorf("%s: the condition lacks the full rejoin instructions: %s", name, condition)
		}
		if err := m.wipeAndRejoin(); err != nil {
			t.Fatalf("%s: the node could not rejoin: %v", name, err)
		}
		m.start()
		tc.waitForVoters(3)
	}
	tc.waitForGroup("web")
	tc.checkNobodyFenced()
}

// replaceWithCopy replaces all files below dir with copies, as a migration to a new disk does.
func replaceWithCopy(dir string) error {
	old := dir + ".old"
	return errors.Join(os.Rename(dir, old), os.CopyFS(dir, os.DirFS(old)), os.RemoveAll(old))
}

// wipeAndRejoin moves the machine's files away and joins the cluster again under the same name.
func (m *testMachine) wipeAndRejoin() error {
	m.t.Helper()
	for i, path := range []string{m.paths.StateDir, m.paths.ConfigPath} {
		if err := os.Rename(path, filepath.Join(m.t.TempDir(), string(rune('a'+i)))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			m.t.Fatal(err)
		}
	}
	l := m.cluster.waitForLeader()
	o := m.joinOptions(l, l.mustOperate(control.Operation{Kind: "token-create"}).Token)
	for {
		_, err := members.Join(timeoutContext(m.t, waitTimeout), o)
		if err == nil || !strings.Contains(err.Error(), "too many concurrent join requests") {
			return err
		}
		<-time.After(time.Second)
	}
}

// TestOwnerRejoinsAfterDiskLoss checks that a machine that owned a group when it lost its disk can rejoin once
// an operator has confirmed that it was powered off, as the refusal instructs. It also checks that the errors
// lead a machine that has lost only its node configuration to the same procedure.
func TestOwnerRejoinsAfterDiskLoss(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	m := tc.waitForGroup("web")
	f := m.bmc.Faults()
	f.Dead = true
	m.bmc.SetFaults(f)
	m.crash()
	eventually(t, waitTimeout, "it may still own the group", func() bool {
		err := m.wipeAndRejoin()
		return err != nil && strings.Contains(err.Error(), "power off this machine, run 'picket fence confirm "+m.name)
	})
	if err := (*chassis)(m).PowerOff(); err != nil {
		t.Fatal(err)
	}
	eventually(t, waitTimeout, "the word is taken", func() bool {
		_, err := tc.waitForLeader().client.Operate(t.Context(), control.Operation{Kind: "fence-confirm", Node: m.name, Confirm: m.name, Reason: "its power cable is unplugged"})
		return err == nil
	})
	f.Dead = false
	m.bmc.SetFaults(f)
	if err := (*chassis)(m).PowerOn(); err != nil {
		t.Fatal(err)
	}
	eventually(t, waitTimeout, "the last command of the fence has ended", func() bool { return m.wipeAndRejoin() == nil })
	m.start()
	tc.waitForVoters(3)

	if m = tc.follower(); !m.shutdown() {
		t.Error("the node did not shut down gracefully")
	}
	if err := os.Remove(m.paths.ConfigPath); err != nil {
		t.Fatal(err)
	}
	clustertest.RequireError(t, m.tryStart(), "run picket init or picket join")
	_, err := members.Join(timeoutContext(t, waitTimeout), m.joinOptions(tc.waitForLeader(), tc.waitForLeader().mustOperate(control.Operation{Kind: "token-create"}).Token))
	clustertest.RequireError(t, err, "stop picket and remove "+m.paths.StateDir)
	eventually(t, waitTimeout, "it is missed", func() bool {
		err := m.wipeAndRejoin()
		if err != nil && !strings.Contains(err.Error(), "try again in ") {
			t.Fatal(err)
		}
		return err == nil
	})
	m.start()
	tc.waitForVoters(3)
}

// TestStartAfterRemovingDamagedStateFile checks that a daemon starts again after an unreadable state file has
// been removed, as the error instructs.
func TestStartAfterRemovingDamagedStateFile(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.bootstrap("prod")
	m := tc.machines[0]
	for _, name := range []string{"seen.json", members.PeersFile, members.TimingFile} {
		m.crash()
		path := filepath.Join(m.paths.StateDir, name)
		if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		clustertest.RequireError(t, m.tryStart(), "cannot read "+path)
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		m.start()
		tc.waitForLeader()
	}
}
