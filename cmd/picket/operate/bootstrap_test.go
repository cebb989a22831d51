package operate

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/internal/bootstrap/secret"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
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
		s, v := state.State{Witness: c.witness, Revision: c.revision}, core.View{}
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
