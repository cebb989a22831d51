package core

import (
	"fmt"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
	"github.com/picket-ha/picket/resources"
)

// TestExpiredGroupLeavesANodeThatCannotStopIt checks that a group whose ownership has lapsed because its service cannot be
// stopped runs on another node. The former owner cannot start it while the stop of the previous epoch is pending.
func TestExpiredGroupLeavesANodeThatCannotStopIt(t *testing.T) {
	s := clusterState(t, "up n2 boot=a uuid=2", "up n3 boot=c")
	b := newTestNode(t, "n1", s, Options{HasRecord: true})
	b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: mustParseConfig(t, "node n1\nnode n2\ngroup web n1,n2 ip1^,svc^\n")})
	b.becomeLeader()
	b.advance(3*secs, "n2", "n3")
	first := *b.s.Group("web")
	if first.Phase != state.PhaseStarted || first.Owner.Node != "n1" {
		t.Fatalf("setup: web is %q on %s", first.Phase, first.Owner)
	}

	b.holdRuns = true
	b.commit("monitor web svc") // The restart in place begins with a stop, which never succeeds.
	for end := b.now + 5*time.Minute; b.now < end && b.s.Group("web").Owner.Node != "n2"; {
		b.advance(50*time.Millisecond, "n2", "n3")
		b.takeActions()
		runs := b.runs
		b.runs = nil
		for _, r := range runs {
			if r.Request.Op == resources.OpStop && r.Request.Resource == "disk:svc" {
				b.finishRun(r, "the process is in uninterruptible sleep")
			} else {
				b.finishRun(r, "")
			}
		}
	}
	if g := b.s.Group("web"); g.Epoch == first.Epoch {
		t.Fatalf("setup: the first ownership has not ended, and web is %q", g.Phase)
	} else if g.Owner.Node != "n2" {
		t.Errorf("after 5 minutes, web is %q on %s in epoch %d (the first was %d), and n2 has never been tried",
			g.Phase, g.Owner.Node, g.Epoch, first.Epoch)
	}
}

// TestRenameAfterFailoverWithoutFence checks that the last report of a primary whose ownership has lapsed does not block the
// resource in another group.
func TestRenameAfterFailoverWithoutFence(t *testing.T) {
	s := clusterState(t, "up n1 boot=a uuid=1", "up n2 boot=a uuid=2")
	apply := func(cmd state.Command) {
		t.Helper()
		var r state.Result
		if s, r = state.Apply(s, s.Index+1, state.Entry{Cmd: cmd}); !r.OK() {
			t.Fatalf("%s: %s", state.DescribeCommand(cmd), r.Refused)
		}
	}
	do := func(lines ...string) {
		t.Helper()
		for _, line := range lines {
			cmd, err := scenario.ParseCommand(s, line)
			if err != nil {
				t.Fatal(err)
			}
			apply(cmd)
		}
	}
	configure := func(group string) {
		conf, err := scenario.ParseConfig("node n1\nnode n2\ngroup " + group + " n1,n2 data1^,ip1^\n")
		if err != nil {
			t.Fatal(err)
		}
		apply(state.ConfigSet{Base: s.Revision, Config: conf})
	}
	configure("db")
	do("copy data1 n1 ready origin=x", "copy data1 n2 ready origin=x", "grant db n1", "started db", "copy data1 n1 ready primary after=0")
	do("lapse db why=LOST_SILENT", fmt.Sprintf("copy data1 n2 ready detached=%d", s.Group("db").Epoch), "lapsed db waited=1m")
	do("copy data1 n2 ready", "grant db n2", "exclude data1 n1", "started db")
	configure("shop")
	do("released db", "copy data1 n2 ready", "grant shop n2")
}
