package ocf

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// recoveringAgentCases imitates pgsqlms, which cannot demote a crashed primary unless a notification has announced its promotion.
// The real agent cannot stop it either, so the tests expect no stop.
const recoveringAgentCases = `notify) phase=$OCF_RESKEY_CRM_meta_notify_type-$OCF_RESKEY_CRM_meta_notify_operation
	case $phase,$OCF_RESKEY_CRM_meta_notify_promote_uname,$(cat $D/code) in
	pre-demote,node1*,9) echo recover >>$D/did; echo 8 >$D/code ;;
	*-start,* | *-promote,*) echo $phase >>$D/did ;;
	esac ;;
demote) echo $1 >>$D/did; [ $(cat $D/code) != 9 ] || exit 1; echo 0 >$D/code ;;
`

// interruptedMonitorCase is a monitor that fails with a generic error if the file "next" exists. Later ones exit with the code in that file.
const interruptedMonitorCase = `monitor) [ -e $D/next ] && mv $D/next $D/code && exit 1; exit $(cat $D/code 2>/dev/null || echo 7) ;;
`

func (p *pairFixture) interruptNextMonitor(laterCode string) {
	p.t.Helper()
	checkError(p.t, "next", os.WriteFile(filepath.Join(p.dirs.Tmp, "next"), []byte(laterCode), 0o644), "")
}

// TestCrashDuringMonitor checks that such a primary is not promoted again while another replica can take over, and that a
// failure without a crash is still reported and still allows a restart in place.
func TestCrashDuringMonitor(t *testing.T) {
	t.Parallel()
	const refusal = "lost writes that the replica on node2 has"
	for laterCode, want := range map[string]struct{ monitor, start string }{
		"7": {"(not running)", refusal},
		"9": {"(failed while promoted)", refusal},
		"1": {"(generic error)", ""},
		"8": {"(generic error)", ""},
	} {
		t.Run(laterCode, func(t *testing.T) {
			p := newPairFixture(t, interruptedMonitorCase+recoveringAgentCases)
			p.promoteNode1()
			p.log.withView(func(v *resources.View) { v.Nodes[1].Copy.Is = state.CopyReady })
			p.interruptNextMonitor(laterCode)
			checkError(t, "monitor", p.Monitor(t.Context()), want.monitor)
			checkError(t, "stop", p.Stop(t.Context()), "")
			checkError(t, "start", p.Start(t.Context(), 7, false), want.start)
		})
	}
}

// TestCrashBeforeDemotion checks that the agent can recover a primary that has crashed since its last monitor, but only on the owner.
func TestCrashBeforeDemotion(t *testing.T) {
	t.Parallel()
	for owner, want := range map[ids.Node]string{"node1": "demote recover demote", "node2": "demote stop"} {
		p := newPairFixture(t, recoveringAgentCases)
		p.promoteNode1()
		p.setOwner(owner, 7)
		p.setMonitorExitCode(codeFailedPromoted)
		checkError(t, "stop", p.Stop(t.Context()), "")
		p.checkActions(want)
	}
}

// TestNoRecoveryAfterBoot checks that an outdated view does not make a rebooted node start its crashed primary.
func TestNoRecoveryAfterBoot(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, recoveringAgentCases)
	p.promoteNode1()
	p.setMonitorExitCode(codeFailedPromoted)
	p.replica = newReplica(p.Agent, p.log)
	checkError(t, "cleanup", p.CleanUp(t.Context()), "")
	p.checkActions("demote stop")
}

// TestFailedRecoveryIsNotRepeated checks that a crashed primary is stopped if the announcement of a promotion does not help.
func TestFailedRecoveryIsNotRepeated(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, "demote) echo $1 >>$D/did; exit 1 ;;")
	p.promoteNode1()
	p.setMonitorExitCode(codeFailedPromoted)
	checkError(t, "stop", p.Stop(t.Context()), "")
	p.checkActions("pre-demote demote pre-demote demote pre-stop stop")
}

// TestAdoptionOfCrashedPrimary checks that a restarted daemon recovers the primary only if no other replica can take over.
func TestAdoptionOfCrashedPrimary(t *testing.T) {
	t.Parallel()
	for peer, want := range map[state.CopyState]struct{ start, actions string }{
		state.CopyReady:  {"lost writes that the replica on node2 has", ""},
		state.CopyFailed: {"", "recover demote pre-promote promote post-promote"},
	} {
		p := newPairFixture(t, interruptedMonitorCase+recoveringAgentCases)
		p.promoteNode1()
		p.log.withView(func(v *resources.View) { v.Nodes[1].Copy.Is = peer })
		p.replica = newReplica(p.Agent, p.log)
		p.interruptNextMonitor("9")
		checkError(t, "start", p.Start(t.Context(), 7, true), want.start)
		p.checkActions(want.actions)
	}
}

// TestStoppedPrimaryCountsAsCrashed checks that a primary that had to be stopped is not promoted again while another replica can
// take over, whatever happens before the promotion.
func TestStoppedPrimaryCountsAsCrashed(t *testing.T) {
	t.Parallel()
	stop := func(p *pairFixture) {
		p.setMonitorExitCode(codeError)
		checkError(p.t, "monitor", p.Monitor(p.t.Context()), "generic error")
		checkError(p.t, "stop", p.Stop(p.t.Context()), "")
	}
	restartService := func(p *pairFixture) { p.reconcileOnce(); p.reconcileOnce() }
	reload := func(p *pairFixture) { p.replica = newReplica(p.Agent, p.log) }
	reboot := func(p *pairFixture) {
		checkError(p.t, "power", p.Agent.Stop(p.t.Context()), "")
		p.log.withView(func(v *resources.View) {
			v.Attributes = slices.DeleteFunc(v.Attributes, func(a state.Attribute) bool { return a.Node == "node1" && a.Boot != "" })
		})
		reload(p)
	}
	for name, test := range map[string]struct {
		demote string
		steps  []func(*pairFixture)
	}{
		"demotion fails":     {"exit 1", []func(*pairFixture){stop}},
		"demotion stops it":  {"rm $D/code", []func(*pairFixture){stop}},
		"restarted by Tend":  {"exit 1", []func(*pairFixture){stop, restartService}},
		"reload after start": {"exit 1", []func(*pairFixture){stop, restartService, reload}},
		"reload after stop":  {"exit 1", []func(*pairFixture){stop, reload}},
		"reboot":             {"exit 1", []func(*pairFixture){reboot, restartService}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPairFixture(t, "demote) "+test.demote+" ;;")
			p.promoteNode1()
			p.log.withView(func(v *resources.View) { v.Nodes[1].Copy.Is = state.CopyReady })
			for _, step := range test.steps {
				step(p)
			}
			checkError(t, "start", p.Start(t.Context(), 7, false), "lost writes that the replica on node2 has")

			p.setOwner("", 0)
			p.setTestAttribute("node1", scorePrefix, "1000")
			restartService(p)
			if c := p.reconcileOnce(); c.Is != state.CopyLost {
				t.Errorf("without an owner, the replica is %+v, want lost", c)
			}

			p.log.withView(func(v *resources.View) { v.Nodes[1].Up = false })
			p.setOwner("node1", 9)
			checkError(t, "start without another replica", p.Start(t.Context(), 9, false), "")
		})
	}
}

// TestDemotedPrimaryIsPromotedAgain checks that a graceful demotion does not count as a crash after a reload.
func TestDemotedPrimaryIsPromotedAgain(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		agent    string
		noQuorum bool
	}{"keeps running": {}, "stops": {agent: "demote) rm $D/code ;;"}, "without quorum": {noQuorum: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPairFixture(t, test.agent)
			p.promoteNode1()
			p.log.withView(func(v *resources.View) { v.Nodes[1].Copy.Is = state.CopyReady })
			p.log.down = test.noQuorum
			checkError(t, "stop", p.Stop(t.Context()), "")
			p.log.down = false
			p.setOwner("", 0)
			p.reconcileOnce()
			p.replica = newReplica(p.Agent, p.log)
			p.setOwner("node1", 9)
			checkError(t, "start", p.Start(t.Context(), 9, false), "")
		})
	}
}
