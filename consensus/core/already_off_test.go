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
			b.wantAlreadyOff(t, c.login, c.left)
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
			b.step(GateAsked{Fence: b.s.Fences[0].ID, N: 1})
			b.wantAlreadyOff(t, c.reachable+c.quiet, c.left)
		})
	}
}

// TestQueuedHeartbeatsAreNotRecent checks an attempt that begins after pauses in which the target may have hibernated or been suspended.
func TestQueuedHeartbeatsAreNotRecent(t *testing.T) {
	for name, c := range map[string]struct {
		pauses    []time.Duration
		reachable time.Duration // how long heartbeats are read afterward
		left      bool
	}{
		"a short pause":                  {[]time.Duration{secs}, secs / 10, false},
		"a long pause":                   {[]time.Duration{minHibernateTime}, secs / 10, true},
		"two pauses in a row":            {[]time.Duration{2 * secs, 2 * secs}, secs / 10, true},
		"new heartbeats after the pause": {[]time.Duration{minHibernateTime}, secs, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c", "up n2 boot=b", "grant web n2"), Options{HasRecord: true})
			b.becomeFollower()
			b.commitReports()
			b.advance(secs, "n2", "n3")
			for _, pause := range c.pauses {
				b.now += pause
				b.step(ProcessDelayed{By: pause})
			}
			b.advance(c.reachable, "n2", "n3")
			b.commit("intent n2 why=STOP_FAILED")
			b.commit("begin n2 exec=n1 dev=ipmi-1")
			b.step(Tick{})
			var ran []bool
			for _, a := range b.takeActions() {
				if power, ok := a.(Power); ok {
					ran = append(ran, power.Ran)
				}
			}
			if len(ran) != 1 || ran[0] == c.left {
				t.Errorf("Ran of the Power actions = %v, want [%t]", ran, !c.left)
			}
			b.wantAlreadyOff(t, 0, c.left)
		})
	}
}

// TestSlowReadingAfterQuickLogin checks that the time between the login and the reading counts as time in which the target may hibernate.
func TestSlowReadingAfterQuickLogin(t *testing.T) {
	for delay, left := range map[time.Duration]bool{secs: false, minHibernateTime: true} {
		b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c", "up n2 boot=b", "grant web n2"), Options{HasRecord: true})
		b.becomeFollower()
		b.commitReports()
		b.advance(secs, "n2", "n3")
		b.commit("intent n2 why=STOP_FAILED")
		b.commit("begin n2 exec=n1 dev=ipmi-1")
		b.step(Tick{})
		for _, wait := range []time.Duration{delay, minHibernateTime} { // The second gate is for a repeated command.
			b.advance(wait, "n3")
			b.step(GateAsked{Fence: b.s.Fences[0].ID, N: 1})
		}
		b.wantAlreadyOff(t, secs/10, left)
	}
}

// wantAlreadyOff ends the first attempt with the report of a machine that read as off, and checks what reaches the Raft log.
func (b *testNode) wantAlreadyOff(t *testing.T, login time.Duration, want bool) {
	t.Helper()
	r := offReport(fencing.IdentityTrusted)
	r.AlreadyOff, r.Login = true, login
	b.takeActions()
	b.step(PowerDone{Fence: b.s.Fences[0].ID, N: 1, Report: r})
	b.advance(100*time.Millisecond, "n3")
	b.commitReports()
	if got := b.s.Fences[0].Attempts[0].Report; got == nil || got.AlreadyOff != want {
		t.Errorf("the Raft log has report %+v, want AlreadyOff = %t", got, want)
	}
}
