package operate

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/secret"
)

// testSecretRecord returns the record of a bootstrap secret for the CA of the simulated cluster.
var testSecretRecord = sync.OnceValue(func() string {
	s, err := secret.Parse(secret.Generate())
	if err != nil {
		panic(err)
	}
	return s.Record(testCA().Fingerprint())
})

func installTestSecret(_ *control.Operation, w *simCluster) {
	key, endorsement, _ := strings.Cut(testSecretRecord(), ".")
	w.apply(state.BootstrapInstall{Secret: state.BootstrapSecret{Key: key, Endorsement: endorsement}})
}

func TestFindIncompleteNodes(t *testing.T) {
	for _, c := range []struct {
		// nodes has one letter for each seed: V votes, N is online without a vote, J is joining, and - is not a node.
		nodes, witness string
		revision       uint64
		want           int
	}{
		{"VVV", "", 0, 0},
		{"VV-", "", 0, 1},
		{"VNJ", "", 0, 1},
		{"VNN", "", 0, 2},
		{"VVN", "", 0, 1},
		{"VVVN", "", 0, 0},
		{"VN", "", 0, 0},
		{"VN", "nfs:filer:/votes", 0, 1},
		{"VV", "nfs:filer:/votes", 0, 0},
		{"VN", "bmc", 0, 0},
		{"NV", "bmc", 9, 1},
		{"VJ-", "", 9, 0},
		{"NVV", "", 9, 1},
	} {
		s, v := state.State{Format: state.Format, Witness: c.witness, Revision: c.revision}, core.View{}
		var seeds []string
		for i, kind := range c.nodes {
			name, addr := ids.Node(fmt.Sprint("node", i+1)), fmt.Sprint("192.0.2.", i+1)
			if seeds = append(seeds, addr); kind == '-' {
				continue
			}
			s.Nodes = append(s.Nodes, state.Node{Name: name, Links: []state.LinkAddr{{Interface: "eth0", Addr: addr}}})
			v.Servers = append(v.Servers, core.Server{Name: name, Voter: kind == 'V'})
			n := plan.NodeView{Name: name, State: "online"}
			if kind == 'J' {
				n.State = "joining"
			}
			v.Plan.Nodes = append(v.Plan.Nodes, n)
		}
		if got := findIncompleteNodes(s, v, "node1", seeds); len(got) != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// TestRevokeAfterCARotation checks that a secret which a CA rotation has suspended can still be revoked, both
// explicitly and by its successor. Otherwise, a later installation would make it valid again.
func TestRevokeAfterCARotation(t *testing.T) {
	key, endorsement, _ := strings.Cut(testSecretRecord(), ".")
	install := func(key string) state.Command {
		return state.BootstrapInstall{Secret: state.BootstrapSecret{Key: key, Endorsement: endorsement}, CA: 1}
	}
	for name, revoke := range map[string]func(*simCluster){
		"revoke": func(w *simCluster) {
			w.expectChanged(t, control.Operation{Kind: bootstrapRevoke.Kind}, true)
			w.expectChanged(t, control.Operation{Kind: bootstrapRevoke.Kind}, false)
		},
		"replace": func(w *simCluster) { w.apply(install(strings.Repeat("ab", 32))) },
	} {
		w := runningCluster()
		installTestSecret(nil, w)
		for i := range w.state.Nodes {
			w.state.Nodes[i].Key = fmt.Sprint("key", i)
		}
		w.apply(state.CARotate{Authority: state.Authority{Generation: 1, Fingerprint: strings.Repeat("cd", 32)}})
		if w.state.CA.Generation != 1 {
			t.Fatal("the CA was not rotated")
		}
		revoke(w)
		if _, res := state.Apply(w.state, w.state.Index+1, state.Entry{Cmd: install(key)}); res.OK() {
			t.Errorf("%s: the secret can be installed again", name)
		}
	}
}

// TestRemovalNamesBootstrapFile checks the advice for a removed machine. After its state has been deleted, it would
// join again at its next boot.
func TestRemovalNamesBootstrapFile(t *testing.T) {
	w := runningCluster()
	for _, hasSecret := range []bool{false, true} {
		if text := describeRemoval(w.state, "node3"); strings.Contains(text, config.DefaultBootstrapPath) != hasSecret {
			t.Errorf("secret installed: %t; output:\n%s", hasSecret, text)
		}
		installTestSecret(nil, w)
	}
}

// TestBootstrapConfiguresOnlyItsOwnCluster checks that a machine that joins a manually rebuilt cluster waits for the
// administrator's configuration instead of applying the one that it was installed with.
func TestBootstrapConfiguresOnlyItsOwnCluster(t *testing.T) {
	key, endorsement, _ := strings.Cut(testSecretRecord(), ".")
	for _, c := range []struct {
		founding, path string
		configured     bool
		wantWait       bool
	}{
		{"", "/etc/picket/cluster.yaml", false, true},
		{"", "/etc/picket/cluster.yaml", true, false},
		{"", "", false, false},
		{strings.Repeat("ab", 16), "/etc/picket/cluster.yaml", false, false},
	} {
		w := runningCluster()
		w.apply(state.BootstrapInstall{Secret: state.BootstrapSecret{Key: key, Endorsement: endorsement}, Founding: c.founding})
		if !c.configured {
			w.state.Revision = 0
		}
		a, err := w.operate(t.Context(), control.Operation{Kind: BootstrapProgress, Node: "node1", Text: c.path})
		if got := strings.Contains(strings.Join(a.Notes, "\n"), "picket apply"); err != nil || got != c.wantWait {
			t.Errorf("%+v: got the notes %q and the error %v", c, a.Notes, err)
		}
	}
}
