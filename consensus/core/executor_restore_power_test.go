package core

import (
	"slices"
	"testing"

	"github.com/picket-ha/picket/fencing"
)

// TestLastNodeRestoresPower checks that the last remaining node powers a fenced peer back on if the executor of
// the fence is down too. It must first be without a leader for a while, and must not act if the log says that
// the machine is to stay off.
func TestLastNodeRestoresPower(t *testing.T) {
	for what, c := range map[string]struct {
		lines []string
		want  string // the node that is powered on
	}{
		"its executor is gone, too":     {[]string{"begin n2 exec=n3 dev=ipmi-1"}, "n2"},
		"it was proven off":             {[]string{"begin n2 exec=n3 dev=ipmi-1", "end n2 1 off guid=2", "confirm n2 off=1"}, "n2"},
		"it was off before":             {[]string{"begin n2 exec=n3 dev=ipmi-1", "end n2 1 off guid=2 already", "confirm n2 off=1"}, ""},
		"a person has vouched for it":   {[]string{"begin n2 exec=n3 dev=ipmi-1", "confirm n2 human=root reason=dead"}, ""},
		"nothing was sent to it at all": {nil, ""},
	} {
		lines := append([]string{"up n3 boot=c uuid=3", "up n1 boot=a session=77", "up n2 boot=b uuid=2", "standby n1", "grant web n2",
			"intent n2 why=LOST_SILENT"}, c.lines...)
		b := newTestNode(t, "n1", clusterState(t, lines...), Options{HasRecord: true})
		b.holdProposals = true
		b.becomeLeader()
		b.step(Leadership{Term: b.c.term})
		poweredOn := func() (nodes string) {
			for _, a := range b.takeActions() {
				if p, ok := a.(Power); ok && p.Op == fencing.OpOn {
					nodes += string(p.Node)
				}
			}
			return nodes
		}
		b.takeActions()
		b.advance(b.c.timing.InitialDead - secs)
		if n := poweredOn(); n != "" {
			t.Errorf("%s: %s was powered on before InitialDead elapsed", what, n)
		}
		b.advance(2 * secs)
		if n := poweredOn(); n != c.want {
			t.Errorf("%s: %q was powered on, want %q", what, n, c.want)
		}
	}
}

// TestLastNodeKnowsItsOwnPowerOff checks that the last remaining node uses what it knows about its own attempt, although
// no leader can record the result. A peer that the attempt did not switch off may be hibernating.
func TestLastNodeKnowsItsOwnPowerOff(t *testing.T) {
	for what, c := range map[string]struct {
		report  fencing.Report
		powerOn bool
	}{
		"it is still logging in":  {fencing.Report{}, false},
		"it sent nothing":         {fencing.Report{Outcome: fencing.OutcomeFailed}, false},
		"the peer was off before": {fencing.Report{Outcome: fencing.OutcomeOff, Sent: 1, OffReadings: 2, AlreadyOff: true}, false},
		"the outcome is unknown":  {fencing.Report{Outcome: fencing.OutcomeFailed, Sent: 1}, true},
		"it powered the peer off": {fencing.Report{Outcome: fencing.OutcomeOff, Sent: 1, OffReadings: 2}, true},
	} {
		s := clusterState(t, "up n3 boot=c uuid=3", "up n1 boot=a session=77", "up n2 boot=b uuid=2", "standby n1", "grant web n2",
			"intent n2 why=LOST_SILENT", "begin n2 exec=n1 dev=ipmi-1")
		b := newTestNode(t, "n1", s, Options{HasRecord: true})
		b.holdProposals = true
		b.becomeLeader()
		b.step(Leadership{Term: b.c.term})
		if r := c.report; r.Outcome != "" {
			r.Op, r.Identity = fencing.OpOff, fencing.IdentityUnproven
			b.step(PowerDone{Fence: s.Fences[0].ID, N: 1, Report: r})
		}
		b.advance(b.c.timing.InitialDead + secs)
		got := slices.ContainsFunc(b.takeActions(), func(a Action) bool {
			p, ok := a.(Power)
			return ok && p.Op == fencing.OpOn
		})
		if got != c.powerOn {
			t.Errorf("%s: the peer is powered on: %v, want %v", what, got, c.powerOn)
		}
	}
}
