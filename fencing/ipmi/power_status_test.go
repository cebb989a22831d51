package ipmi

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/integration/bmcsim"
)

// TestAlreadyOff checks that the gate is consulted and the command is sent even if the machine is already off,
// because the BMC's status may be stale.
func TestAlreadyOff(t *testing.T) {
	for name, c := range map[string]struct {
		refuses, seen, awake bool
		waits                bool
	}{
		"the BMC takes the command":           {waits: true},
		"it refuses it, as Dell's do":         {refuses: true, awake: true},
		"it read on a moment ago":             {seen: true},
		"it read on a moment ago and refuses": {seen: true, refuses: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFixture(t)
				r.machine.on.Store(false)
				r.dev.SeenOn, r.dev.Awake = c.seen, c.awake
				r.bmc.SetFaults(bmcsim.Faults{RefuseOff: c.refuses})
				asked := 0
				rep := r.power(fencing.OpOff, 5*time.Second, func(context.Context) error { asked++; return nil })
				r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "already", "down")
				if !rep.AlreadyOff || rep.OffReadings < 2 || asked != 1 {
					t.Errorf("the gate was called %d times, report = %+v; want 1 call, AlreadyOff and at least 2 off readings", asked, rep)
				}
				if waited := rep.Power >= r.dev.Settle; waited != c.waits {
					t.Errorf("the power-off was confirmed after %v, which is on the wrong side of the settle time %v for this case", rep.Power, r.dev.Settle)
				}
			})
		})
	}
}

// TestUnreliableStatusAfterBMCRestart checks that a machine that may be booting is not powered off while its
// restarted BMC reports off, but is powered off once the BMC reports on.
func TestUnreliableStatusAfterBMCRestart(t *testing.T) {
	t.Run("it boots", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newFixture(t)
			r.machine.on.Store(false)
			r.dev.Unsure = true
			time.AfterFunc(200*time.Millisecond, func() { r.machine.on.Store(true) })
			rep := r.power(fencing.OpOff, 5*time.Second, openGate)
			if r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "", "down"); rep.AlreadyOff {
				t.Error("AlreadyOff is set for a machine that was on, so it would not be powered on again")
			}
		})
	})
	t.Run("it ran a moment ago", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newFixture(t)
			r.bmc.SetFaults(withStaleOff(bmcsim.Faults{}))
			r.dev.Unsure, r.dev.Restarted, r.dev.HeardLately = true, true, true
			rep := r.power(fencing.OpOff, 5*time.Second, openGate)
			if r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "", "down"); rep.AlreadyOff || rep.Power < r.dev.Settle {
				t.Errorf("report = %+v, want AlreadyOff unset and a wait of at least the settle time", rep)
			}
		})
	})
	t.Run("it may have hibernated since", func(t *testing.T) {
		for left, want := range map[time.Duration]bool{time.Minute: false, 0: true} {
			synctest.Test(t, func(t *testing.T) {
				r := newFixture(t)
				r.machine.on.Store(false)
				r.dev.Unsure, r.dev.Restarted, r.dev.HeardLately, r.dev.HibernationAt = true, true, true, time.Now().Add(left)
				if rep := r.power(fencing.OpOff, 5*time.Second, openGate); rep.Outcome != fencing.OutcomeOff || rep.AlreadyOff != want {
					t.Errorf("with %v left: report = %+v, want a confirmed power-off with AlreadyOff = %t", left, rep, want)
				}
			})
		}
	})
	t.Run("it stays off", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newFixture(t)
			r.machine.on.Store(false)
			r.dev.Unsure = true
			rep := r.power(fencing.OpOff, time.Second, openGate)
			if r.expect(rep, fencing.OutcomeExpired, fencing.IdentityMatched, 0, "may not know yet", ""); rep.OffReadings == 0 {
				t.Error("the report has no off readings, so the BMC appears too slow to respond")
			}
		})
	})
}

// withStaleOff adds the fault that makes the BMC report a running machine as off until the machine is switched.
func withStaleOff(f bmcsim.Faults) bmcsim.Faults { f.StaleOff = true; return f }

// TestStaleOff uses a BMC that has not learned the power state since its restart and reports a running machine
// as off. It checks that the machine really is off when Power reports success, although powering off takes time
// and the status never shows the change.
func TestStaleOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		r.machine.delay.Store(int64(200 * time.Millisecond))
		r.bmc.SetFaults(withStaleOff(bmcsim.Faults{}))
		rep := r.power(fencing.OpOff, 5*time.Second, openGate)
		if r.machine.IsOn() {
			t.Fatal("the machine is still on after Power returned")
		}
		r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "", "down")
	})
}

// TestStaleOffRefused checks that while the status is unreliable, "off" readings do not confirm fencing unless
// the BMC accepted a command.
func TestStaleOffRefused(t *testing.T) {
	t.Run("no privilege", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newFixture(t)
			r.bmc.SetFaults(withStaleOff(bmcsim.Faults{RefuseControl: 0xd4}))
			rep := r.power(fencing.OpOff, 5*time.Second, openGate)
			r.expect(rep, fencing.OutcomeFailed, fencing.IdentityMatched, 1, "denied user admin permission", "down")
		})
	})
	t.Run("off, as it believes", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newFixture(t)
			r.bmc.SetFaults(withStaleOff(bmcsim.Faults{RefuseControl: 0xd5}))
			rep := r.power(fencing.OpOff, 5*time.Second, openGate)
			r.expect(rep, fencing.OutcomeFailed, fencing.IdentityMatched, 3, "does not confirm fencing", "down down down")
		})
	})
	for operation, code := range map[string]byte{"busy": 0xc0, "no answer now": 0xce, "it still starts": 0xd2} {
		t.Run(operation, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFixture(t)
				r.bmc.SetFaults(withStaleOff(bmcsim.Faults{RefuseControl: code}))
				rep := r.power(fencing.OpOff, 5*time.Second, openGate)
				r.expect(rep, fencing.OutcomeFailed, fencing.IdentityMatched, 3, "does not confirm fencing", "down down down")
			})
		})
	}
	t.Run("answers lost", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newFixture(t, func(o *state.IPMIOpts, _ *bmcsim.Options) { o.Interval = 100 * time.Millisecond })
			r.machine.on.Store(false)
			gate := func(context.Context) error { r.bmc.SetFaults(bmcsim.Faults{DropResponses: 1}); return nil }
			rep := r.power(fencing.OpOff, 5*time.Second, gate)
			r.expect(rep, fencing.OutcomeFailed, fencing.IdentityMatched, 3, "does not confirm fencing", "down down down")
		})
	})
}

// TestLoginRefused checks that a refused login is distinguished from an unresponsive BMC, and that one call
// causes only one refused login. Many BMCs block an address after three.
func TestLoginRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, func(_ *state.IPMIOpts, o *bmcsim.Options) { o.Lockout, o.BlockFor = 3, time.Hour })
		r.bmc.SetFaults(bmcsim.Faults{RejectLogin: true})
		for i := 1; i <= 3; i++ {
			rep := r.power(fencing.OpOff, 5*time.Second, openGate)
			if rep.Outcome != fencing.OutcomeFailed || !r.dev.LoginRefused() || r.bmc.LoginAttempts() != i {
				t.Errorf("attempt %d: logins = %d, LoginRefused() = %t, report = %+v; want one login per attempt, true and a failure", i, r.bmc.LoginAttempts(), r.dev.LoginRefused(), rep)
			}
		}
		r.bmc.SetFaults(bmcsim.Faults{})
		if _, err := r.verify(300 * time.Millisecond); err == nil || r.dev.LoginRefused() {
			t.Errorf("while the BMC blocks the address: LoginRefused() = %t, error = %v; want false and an error", r.dev.LoginRefused(), err)
		}
	})
}

// TestGUIDFails checks that the identity is unproven if the BMC returns an error for the GUID query, unless the
// device is trusted.
func TestGUIDFails(t *testing.T) {
	for trust, want := range map[bool]fencing.Identity{false: fencing.IdentityUnproven, true: fencing.IdentityTrusted} {
		t.Run(string(want), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFixture(t, func(o *state.IPMIOpts, _ *bmcsim.Options) { o.TrustIdentity = trust })
				r.bmc.SetFaults(bmcsim.Faults{FailGUID: true})
				r.expect(r.power(fencing.OpOff, 5*time.Second, openGate), fencing.OutcomeOff, want, 1, "", "down")
			})
		})
	}
}

func (r *fixture) verify(within time.Duration) (fencing.Status, error) {
	ctx, cancel := context.WithTimeout(r.t.Context(), within)
	defer cancel()
	return r.dev.Verify(ctx)
}
