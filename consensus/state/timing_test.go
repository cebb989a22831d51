package state_test

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestTimingProfiles checks that every profile satisfies the timing inequalities and has the expected D_lost.
func TestTimingProfiles(t *testing.T) {
	const ms = time.Millisecond
	for i, lost := range []time.Duration{3800 * ms, 3800 * ms, 6600 * ms, 12_000 * ms} {
		name := state.Profiles[i]
		p, err := state.Profile(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := state.CheckTiming(p); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if p.OwnerLostTimeout() != lost || p.Profile != name {
			t.Errorf("%s: LostTimeout() = %v, want %v", name, p.OwnerLostTimeout(), lost)
		}
	}
	if _, err := state.Profile("brave"); err == nil {
		t.Error("Profile accepted an unknown name")
	}
}

// TestTimingInequalities checks that CheckTiming reports each violated inequality or range with the expected
// message.
func TestTimingInequalities(t *testing.T) {
	for want, change := range map[string]func(*state.Timing){
		"raft lease <= raft heartbeat":    func(x *state.Timing) { x.RaftLease = x.RaftHeartbeat + 1 },
		"raft heartbeat <= raft election": func(x *state.Timing) { x.RaftElection = x.RaftHeartbeat - 1 },
		"10ms <= heartbeat interval":      func(x *state.Timing) { x.Interval = 9 * time.Millisecond },
		"2 x interval <= warn":            func(x *state.Timing) { x.Warn = 2*x.Interval - 1 },
		"warn + interval <= dead":         func(x *state.Timing) { x.Warn = x.Dead },
		"dead <= initial_dead":            func(x *state.Timing) { x.InitialDead = x.Dead - 1 },
		"dead <= restart_grace":           func(x *state.Timing) { x.RestartGrace = x.Dead - 1 },
		"renew + grant + election + retry + disk stall <= lease - stop budget":     func(x *state.Timing) { x.StopBudget = x.Lease - 2*time.Second },
		"restart_grace <= lost - renew - grant":                                    func(x *state.Timing) { x.RestartGrace = x.OwnerLostTimeout() },
		"interval is 0s: it must be more than 0":                                   func(x *state.Timing) { x.Interval = 0 },
		"lease is 2562047h47m16.854775807s: it must be more than 0 and at most 1h": func(x *state.Timing) { x.Lease = 1<<63 - 1 },
		"drain is -1ns": func(x *state.Timing) { x.Drain = -1 },
		"drain is 2h":   func(x *state.Timing) { x.Drain = 2 * time.Hour },
	} {
		p, err := state.Profile("default")
		if err != nil {
			t.Fatal(err)
		}
		change(&p)
		if err := state.CheckTiming(p); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("CheckTiming did not return an error containing %q: got %v", want, err)
		}
	}
}

// TestTimingImplied checks that the inequalities for a failed leadership transfer and for D_lost follow from
// the others in every profile. CheckTiming keeps them because its rows are shown to operators.
func TestTimingImplied(t *testing.T) {
	for _, name := range state.Profiles {
		p, _ := state.Profile(name)
		e := 3*p.RaftHeartbeat + 2*p.RaftElection
		need := p.Renew + p.GrantLatency + e + p.Retry + p.DiskStall
		if transfer := p.Renew + p.GrantLatency + 2*p.RaftElection + p.Retry; transfer >= need {
			t.Errorf("%s: a failed leadership transfer takes %v, want less than a disk stall plus an election (%v)", name, transfer, need)
		}
		if need > p.Lease-p.StopBudget || p.OwnerLostTimeout() <= p.Lease {
			t.Errorf("%s: worst-case renewal = %v, lease = %v, lost timeout = %v; want renewal + stop budget <= lease < lost timeout", name, need, p.Lease, p.OwnerLostTimeout())
		}
	}
}
