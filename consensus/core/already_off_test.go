package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/fencing"
)

// TestAlreadyOffResetOrHibernation checks how a machine that read as off before any command is classified. If
// it was running a moment earlier, it counts as powered off by the fence. If it had time to hibernate, it is
// left off.
func TestAlreadyOffResetOrHibernation(t *testing.T) {
	for name, c := range map[string]struct {
		quiet time.Duration // time since the target's newest heartbeat
		login time.Duration
		dead  time.Duration
		left  bool
		why   string // the reason for the fence
	}{
		"heard":                            {50 * time.Millisecond, secs, secs, false, "STOP_FAILED"},
		"silent":                           {2 * secs, 0, secs, true, "LOST_SILENT"},
		"silent since its reset":           {2 * secs, 0, secs, false, "STOP_FAILED"},
		"silent for too long after that":   {3 * secs, 0, secs, true, "STOP_FAILED"},
		"the BMC answers late":             {50 * time.Millisecond, 4 * secs, secs, true, "STOP_FAILED"},
		"silence is called so late":        {5 * secs, 0, 10 * secs, true, "STOP_FAILED"},
		"and both together take too long":  {2 * secs, 2 * secs, 10 * secs, true, "STOP_FAILED"},
		"or not, though nobody is so slow": {secs, secs, 10 * secs, false, "STOP_FAILED"},
	} {
		t.Run(name, func(t *testing.T) {
			s := clusterState(t, "up n3 boot=c", "up n2 boot=b", "grant web n2")
			s.Config.Timing.Dead = c.dead
			b := newTestNode(t, "n1", s, Options{HasRecord: true})
			b.becomeFollower()
			b.commitReports()
			b.advance(secs, "n2", "n3")
			b.advance(c.quiet, "n3")
			b.commit("intent n2 why=" + c.why)
			b.commit("begin n2 exec=n1 dev=ipmi-1")
			b.step(Tick{})
			f := b.s.Fences[0].ID
			r := offReport(fencing.IdentityTrusted)
			r.AlreadyOff, r.Login = true, c.login
			b.takeActions()
			b.step(PowerDone{Fence: f, N: 1, Report: r})
			b.advance(100*time.Millisecond, "n3")
			b.commitReports()
			got := b.s.Fences[0].Attempts[0].Report
			if got == nil || got.AlreadyOff != c.left {
				t.Errorf("the Raft log has report %+v, want AlreadyOff = %t", got, c.left)
			}
		})
	}
}

// TestTargetReturnsDuringAttempt checks a machine that was unreachable when the attempt began, and reads as off after a slow login.
func TestTargetReturnsDuringAttempt(t *testing.T) {
	for name, c := range map[string]struct {
		reachable, quiet time.Duration // the two phases of the login
		left             bool
	}{
		"it does not return":       {0, secs / 2, true},
		"it returns and resets":    {2 * secs, 2 * secs, false},
		"it has time to hibernate": {secs, minHibernateTime, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := clusterState(t, "up n3 boot=c", "up n2 boot=b", "grant web n2")
			s.Config.Timing.Dead = secs
			b := newTestNode(t, "n1", s, Options{HasRecord: true})
			b.becomeFollower()
			b.commitReports()
			b.advance(secs, "n2", "n3")
			b.advance(2*secs, "n3")
			b.commit("intent n2 why=LOST_SILENT")
			b.commit("begin n2 exec=n1 dev=ipmi-1")
			b.step(Tick{})
			b.advance(c.reachable, "n2", "n3")
			b.advance(c.quiet, "n3")
			f, r := b.s.Fences[0].ID, offReport(fencing.IdentityTrusted)
			r.AlreadyOff, r.Login = true, c.reachable+c.quiet
			b.step(GateAsked{Fence: f, N: 1})
			b.takeActions()
			b.step(PowerDone{Fence: f, N: 1, Report: r})
			b.advance(100*time.Millisecond, "n3")
			b.commitReports()
			if got := b.s.Fences[0].Attempts[0].Report; got == nil || got.AlreadyOff != c.left {
				t.Errorf("the Raft log has report %+v, want AlreadyOff = %t", got, c.left)
			}
		})
	}
}
