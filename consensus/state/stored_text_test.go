package state_test

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// TestHaltedKeepsItsWording checks the exact text of Group.Halted. Nodes compare a hash of their state across
// versions, so the text that Apply stores must not depend on the reason catalogue.
func TestHaltedKeepsItsWording(t *testing.T) {
	c, err := scenario.ParseConfig("node n1 bmc\ngroup shop n1 ip2 onfail=stop")
	if err != nil {
		t.Fatal(err)
	}
	w := scenarioRunner{scenario.NewState()}
	w.applyLines(t, state.Entry{}, "admit n1 member eth0=10.0.0.1\nup n1 boot=a uuid=1")
	w.apply(t, state.Entry{Cmd: state.ConfigSet{Config: c}})
	out := w.applyLines(t, state.Entry{}, "grant shop n1\nstarted shop\nmonitor shop ip2 n=1 cause=crashed")
	if got, want := w.s.Group("shop").Halted, "resource ip:10.9.0.2 failed on n1: crashed"; got != want {
		t.Errorf("Halted is %q, want %q, after:\n%s", got, want, out)
	}
}

func TestBehindCauseTranslatesStoredText(t *testing.T) {
	b := state.OutOfSyncNode{Node: "n1", Why: "ann gave its newer writes up"}
	if got := b.Reason("db", "drbd:r0").Text(); !strings.Contains(got, "ann accepted the loss") {
		t.Errorf("got %q", got)
	}
}
