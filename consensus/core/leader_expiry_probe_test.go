package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// TestProbeOverlapsDeadlineWait checks that the next owner probes once, just before the wait for a deadline ends, and that
// the probe makes no exception for the former owner.
func TestProbeOverlapsDeadlineWait(t *testing.T) {
	l := newLeaseFixture(t)
	conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\ngroup web n1,n2 ip1^\n")
	if err != nil {
		t.Fatal(err)
	}
	l.commitCmd(state.ConfigSet{Base: l.s.Revision, Config: conf})
	l.commit("settled web")
	l.commitCmd(state.NodeDeadline{Inc: l.inc, Deadline: state.AddressDeadline{Seq: 1, After: 2400 * time.Millisecond}})
	l.holdProposals = true
	l.renew()
	l.commit("lapse web why=LOST_SILENT")
	end, probes := l.now+l.s.Group("web").LapseFor, 0
	for l.now < end+secs {
		l.advance(50*time.Millisecond, "n3")
		for _, a := range l.takeActions() {
			if p, ok := a.(Prepare); ok {
				probes++
				if left := end - l.now; left <= 0 || left > l.c.lead.probeDuration("web")+prepareMargin || p.Former != "" {
					t.Errorf("the probe begins %v before the end of the wait and ignores %q", left, p.Former)
				}
			}
		}
	}
	wantCount(t, "probes", probes, 1)
}
