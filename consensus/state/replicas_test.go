package state_test

import (
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// replicationModel simulates three replicas with a client that writes. The owner follows the contract of
// resources.Cluster. Its reports reach the log late, twice or after it has failed, and any node may be proposed
// as the next owner.
type replicationModel struct {
	t   *testing.T
	rng *rand.Rand
	s   state.State
	// newestWrite is the number of the latest write on each node's disk, and acked is the number of the latest
	// acknowledged write.
	newestWrite map[ids.Node]int
	acked       int
	// syncNodes lists the nodes for which the owner's writes wait, and sent lists the reports in flight.
	syncNodes []ids.Node
	sent      []state.ReplicaSet
	// newestReport is the index in sent of the owner's latest report on each node. Only the response to that
	// report lets the owner stop waiting for the node.
	newestReport map[ids.Node]int
	// fault names a rule that is deliberately broken, or is "".
	fault  string
	grants int
}

func (w *replicationModel) apply(cmd state.Command) bool {
	next, r := state.Apply(w.s, w.s.Index+1, state.Entry{At: 1, Cmd: cmd})
	for _, v := range append(state.Check(next), state.CheckStep(w.s, next, cmd)...) {
		w.t.Fatalf("%#v: %s: %s", cmd, v.Rule, v.Text)
	}
	w.s = next
	return r.OK()
}

func (w *replicationModel) applyLine(format string, args ...any) bool {
	cmd, err := scenario.ParseCommand(w.s, fmt.Sprintf(format, args...))
	if err != nil {
		w.t.Fatal(err)
	}
	return w.apply(cmd)
}

// step performs one random action and reports whether an acknowledged write was lost.
func (w *replicationModel) step() bool {
	n := ids.Node(fmt.Sprint("n", 1+w.rng.Intn(3)))
	g, r := w.s.Group("db"), w.s.Replica("data1")
	owner := g.Owner.Node
	switch kind := w.rng.Intn(12); {
	case owner == "":
		if w.applyLine("grant db %s", n) {
			w.grants++
			w.syncNodes, w.newestReport = slices.Clone(w.s.Replica("data1").Complete), map[ids.Node]int{}
			return w.newestWrite[n] < w.acked
		}
	case kind < 3:
		w.acked++
		for _, x := range w.syncNodes {
			w.newestWrite[x] = w.acked
		}
	case kind < 6 && n != owner:
		report := state.ReplicaSet{Resource: r.Resource, Inc: g.Owner, Epoch: g.Epoch, Node: n, Complete: kind == 3, Version: r.Version}
		if report.Complete {
			w.newestWrite[n], w.syncNodes = w.acked, append(w.syncNodes, n)
		}
		w.sent, w.newestReport[n] = append(w.sent, report), len(w.sent)
	case kind < 10 && len(w.sent) > 0:
		i := len(w.sent) - 1 - w.rng.Intn(min(len(w.sent), 6))
		report := w.sent[i]
		ours := report.Epoch == g.Epoch
		if w.fault == "a late word counts" {
			report.Version = r.Version
		}
		if (w.apply(report) || w.fault == "the owner does not wait for the log") && ours && !report.Complete && w.newestReport[report.Node] == i {
			w.syncNodes = slices.DeleteFunc(w.syncNodes, func(x ids.Node) bool { return x == report.Node })
		}
	case kind == 10:
		w.applyLine("intent %s why=LOST_SILENT", owner)
	case w.applyLine("confirm %s human=op reason=seen", owner):
		w.applyLine("up %s boot=b%d", owner, w.s.Index)
	default:
		w.applyLine("released db")
	}
	return false
}

// TestNoAcknowledgedWriteIsLost checks rule 24, and that the model detects a loss if a part of that rule is
// broken.
func TestNoAcknowledgedWriteIsLost(t *testing.T) {
	for _, fault := range []string{"", "a late word counts", "the owner does not wait for the log"} {
		lost, grants := -1, 0
		for seed := 0; seed < 300 && lost < 0; seed++ {
			w := &replicationModel{t: t, s: scenario.NewState(), rng: rand.New(rand.NewSource(int64(seed))), newestWrite: map[ids.Node]int{}, fault: fault}
			for line := range strings.SplitSeq("admit n1 member eth0=10.0.0.1|mint a|mint b|admit n2 member eth0=10.0.0.2 tok=a|"+
				"admit n3 member eth0=10.0.0.3 tok=b|up n1 boot=a|up n2 boot=a|up n3 boot=a", "|") {
				w.applyLine("%s", line)
			}
			c, err := scenario.ParseConfig("node n1\nnode n2\nnode n3\ngroup db n1,n2,n3 data1")
			if err != nil || !w.apply(state.ConfigSet{Config: c}) {
				t.Fatal("failed to parse or apply the configuration:", err)
			}
			for i := range 3 {
				w.applyLine("copy data1 n%d ready origin=empty", i+1)
			}
			for range 200 {
				if w.step() {
					lost = seed
				}
			}
			grants += w.grants
		}
		switch {
		case fault == "" && lost >= 0:
			t.Errorf("seed %d promotes a node that lacks an acknowledged write", lost)
		case fault == "" && grants < 1000:
			t.Errorf("only %d failovers were simulated, want at least 1000", grants)
		case fault != "" && lost < 0:
			t.Errorf("the model detected no lost write with the injected fault \"%s\"", fault)
		}
	}
}

// TestFailoverCancelsMove checks that the target of a move does not take precedence over newer replicas after the owner has failed.
func TestFailoverCancelsMove(t *testing.T) {
	for name, test := range map[string]struct {
		format int
		move   state.Move
		want   ids.Node
	}{
		"move":             {state.Format, state.Move{Group: "db", To: "n2"}, ""},
		"timed preference": {state.Format, state.Move{Group: "db", To: "n2", For: time.Hour}, "n2"},
		"format 10":        {10, state.Move{Group: "db", To: "n2"}, "n2"},
	} {
		w := &replicationModel{t: t, s: scenario.NewState()}
		w.s.Format = test.format
		must := func(ok bool) {
			t.Helper()
			if !ok {
				t.Fatalf("%s: entry %d was refused", name, w.s.Index)
			}
		}
		for line := range strings.SplitSeq("admit n1 member eth0=10.0.0.1|mint a|mint b|admit n2 member eth0=10.0.0.2 tok=a|"+
			"admit n3 member eth0=10.0.0.3 tok=b|up n1 boot=a|up n2 boot=a|up n3 boot=a", "|") {
			must(w.applyLine("%s", line))
		}
		c, err := scenario.ParseConfig("node n1\nnode n2\nnode n3\ngroup db n1,n2 data1")
		must(err == nil && w.apply(state.ConfigSet{Config: c}))
		for _, n := range []ids.Node{"n1", "n2"} {
			must(w.apply(state.ReplicaReport{Resource: "data1", Copy: state.Copy{Node: n, Boot: w.s.Node(n).Up.Boot, Is: state.CopyReady, Origin: "same"}}))
		}
		must(w.applyLine("grant db n1") && w.apply(test.move) && w.applyLine("intent n1 why=LOST_SILENT"))
		must(w.applyLine("confirm n1 human=op reason=seen"))
		if got := w.s.Group("db").MoveTo; got != test.want {
			t.Errorf("%s: after the failure, the group moves to %q, want %q", name, got, test.want)
		}
	}
}
