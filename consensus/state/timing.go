package state

import (
	"fmt"
	"time"
)

// Timing holds the durations of the protocol. JSON encodes them in nanoseconds. [CheckTiming] checks their
// ranges and the inequalities between them.
type Timing struct {
	// Profile is the name of the profile that the values come from: one of Profiles, or "custom". It is for
	// display only. Only the values matter, so a node can read the log even if it does not know the profile.
	Profile string `json:"profile"`
	// Interval is the time between two heartbeats on a link.
	Interval time.Duration `json:"interval"`
	// Warn is the age of the last heartbeat at which a link is considered late.
	Warn time.Duration `json:"warn"`
	// Dead is the age of the last heartbeat at which a link is considered dead.
	Dead time.Duration `json:"dead"`
	// InitialDead is how long the cluster waits, after first reaching quorum, for a node that has not sent any
	// heartbeat.
	InitialDead time.Duration `json:"initial_dead"`
	// RestartGrace is how long the cluster waits before it gives up on a node whose kernel refuses connections,
	// which means that only the daemon is down. It is never less than Dead (consensus/DESIGN.md, rule 5).
	RestartGrace time.Duration `json:"restart_grace"`
	// RaftHeartbeat, RaftElection and RaftLease are hashicorp/raft's HeartbeatTimeout, ElectionTimeout and
	// LeaderLeaseTimeout. Each node passes them to its Raft instance at startup.
	RaftHeartbeat time.Duration `json:"raft_heartbeat"`
	RaftElection  time.Duration `json:"raft_election"`
	RaftLease     time.Duration `json:"raft_lease"`
	// Renew is the interval h at which an owner renews its lease.
	Renew time.Duration `json:"renew"`
	// Lease is L, the time for which a granted renewal allows an owner to act, measured from when the owner
	// sent it.
	Lease time.Duration `json:"lease"`
	// StopBudget is S, the final part of the lease, which is reserved for stopping resources.
	StopBudget time.Duration `json:"stop_budget"`
	// DiskStall is D_c, the time for which a call to the Raft store may block before the leader lets the other
	// nodes elect a new one.
	DiskStall time.Duration `json:"disk_stall"`
	// GrantLatency (g) is the allowance for committing a grant, and Retry (r) is the allowance for one lost
	// message.
	GrantLatency time.Duration `json:"grant_latency"`
	Retry        time.Duration `json:"retry"`
	// Drain is delta, the time for which writes that a node issued before it went down may still reach shared
	// storage.
	Drain time.Duration `json:"drain"`
	// Watchdog is Tw, the timeout requested of hardware watchdogs, in whole seconds. WatchdogMargin is the most
	// by which the time from a feed to the machine's reset exceeds that timeout, unless a drill measured more.
	// Both are 0 in configurations from versions without watchdog support.
	Watchdog       time.Duration `json:"watchdog,omitempty"`
	WatchdogMargin time.Duration `json:"watchdog_margin,omitempty"`
	// AddressDeadline is the configured address deadline, AddressDeadlineOff, or 0 if it follows from the other values;
	// see [Timing.EffectiveAddressDeadline].
	AddressDeadline time.Duration `json:"address_deadline,omitempty"`
}

// OwnerLostTimeout returns D_lost = L + 2h, the age of an owner's latest lease renewal at which the owner is
// considered lost even though it still sends heartbeats (consensus/DESIGN.md, rule 20).
func (t Timing) OwnerLostTimeout() time.Duration { return t.Lease + 2*t.Renew }

// TwoNodeLeaderGrace returns how long the leader of a two-node cluster keeps its leadership without a response
// from its peer, so that no election is needed once it has obtained the witness vote. It makes no decisions
// during that time.
func (t Timing) TwoNodeLeaderGrace() time.Duration { return 3 * t.Dead }

// maxRenewalTime returns the longest time from sending one lease renewal to the grant of the next. It allows
// for the longest election, a stalled disk and one lost message.
func (t Timing) maxRenewalTime() time.Duration {
	return t.Renew + t.GrantLatency + t.maxElectionTime() + t.Retry + t.DiskStall
}

// maxElectionTime returns the duration of the longest election.
func (t Timing) maxElectionTime() time.Duration { return 3*t.RaftHeartbeat + 2*t.RaftElection }

// LeaderLease returns the leader lease timeout with which Raft is started. It is long enough for two
// heartbeats, one of which is late. It does not delay elections, because followers wait for the heartbeat
// timeout.
func (t Timing) LeaderLease() time.Duration { return max(t.RaftLease, t.RaftHeartbeat*3/4) }

// Profiles lists the names of the timing profiles, fastest first.
var Profiles = []string{"fastest", "fast", "default", "cautious"}

// ProfileNames lists the timing profiles for use in messages.
const ProfileNames = "fastest, fast, default or cautious"

// Profile returns the timing of the named profile (see docs/reference/cluster-configuration.md). The name ""
// selects the default profile.
func Profile(name string) (Timing, error) {
	const ms = time.Millisecond
	switch name {
	case "fastest":
		t, err := Profile("fast")
		t.Profile, t.Interval, t.Warn, t.Dead = name, 50*ms, 125*ms, 250*ms
		return t, err
	case "fast":
		return Timing{
			Profile:        name,
			Interval:       100 * ms,
			Warn:           250 * ms,
			Dead:           500 * ms,
			InitialDead:    10_000 * ms,
			RestartGrace:   1500 * ms,
			RaftHeartbeat:  300 * ms,
			RaftElection:   300 * ms,
			RaftLease:      150 * ms,
			Renew:          400 * ms,
			Lease:          3000 * ms,
			StopBudget:     500 * ms,
			DiskStall:      300 * ms,
			GrantLatency:   100 * ms,
			Retry:          200 * ms,
			Drain:          1000 * ms,
			Watchdog:       3000 * ms,
			WatchdogMargin: 1000 * ms,
		}, nil
	case "", "default":
		return Timing{
			Profile:        "default",
			Interval:       200 * ms,
			Warn:           500 * ms,
			Dead:           1000 * ms,
			InitialDead:    30_000 * ms,
			RestartGrace:   3000 * ms,
			RaftHeartbeat:  400 * ms,
			RaftElection:   400 * ms,
			RaftLease:      200 * ms,
			Renew:          800 * ms,
			Lease:          5000 * ms,
			StopBudget:     1000 * ms,
			DiskStall:      500 * ms,
			GrantLatency:   100 * ms,
			Retry:          300 * ms,
			Drain:          2000 * ms,
			Watchdog:       5000 * ms,
			WatchdogMargin: 1000 * ms,
		}, nil
	case "cautious":
		return Timing{
			Profile:        name,
			Interval:       400 * ms,
			Warn:           1000 * ms,
			Dead:           2000 * ms,
			InitialDead:    60_000 * ms,
			RestartGrace:   5000 * ms,
			RaftHeartbeat:  1000 * ms,
			RaftElection:   1000 * ms,
			RaftLease:      1000 * ms,
			Renew:          1000 * ms,
			Lease:          10_000 * ms,
			StopBudget:     2000 * ms,
			DiskStall:      1000 * ms,
			GrantLatency:   500 * ms,
			Retry:          500 * ms,
			Drain:          10_000 * ms,
			Watchdog:       10_000 * ms,
			WatchdogMargin: 1000 * ms,
		}, nil
	}
	return Timing{}, fmt.Errorf("timing profile %q is not known: use %s", name, ProfileNames)
}

// CheckTiming checks the range of each duration and the timing inequalities of consensus/DESIGN.md. The error
// describes the first violation, with the values involved.
func CheckTiming(t Timing) error {
	type row struct {
		text string
		a, b time.Duration // a <= b must hold
	}
	rows := []row{
		{"raft lease <= raft heartbeat", t.RaftLease, t.RaftHeartbeat},
		{"raft heartbeat <= raft election", t.RaftHeartbeat, t.RaftElection},
		{"10ms <= heartbeat interval", 10 * time.Millisecond, t.Interval},
		{"2 x interval <= warn", 2 * t.Interval, t.Warn},
		{"warn + interval <= dead", t.Warn + t.Interval, t.Dead},
		{"dead <= initial_dead", t.Dead, t.InitialDead},
		{"dead <= restart_grace", t.Dead, t.RestartGrace},
		{"renew + grant + election + retry + disk stall <= lease - stop budget",
			t.maxRenewalTime(), t.Lease - t.StopBudget},
		{"failed transfer: renew + grant + 2 x raft election + retry <= lease - stop budget",
			t.Renew + t.GrantLatency + 2*t.RaftElection + t.Retry, t.Lease - t.StopBudget},
		{"renew + grant + election + retry + disk stall <= lost (lease + 2 x renew)",
			t.maxRenewalTime(), t.OwnerLostTimeout()},
		{"restart_grace <= lost - renew - grant", t.RestartGrace, t.OwnerLostTimeout() - t.Renew - t.GrantLatency},
	}
	for _, d := range []struct {
		name string
		v    time.Duration
	}{{"interval", t.Interval}, {"warn", t.Warn}, {"dead", t.Dead}, {"initial_dead", t.InitialDead}, {"restart_grace", t.RestartGrace},
		{"raft_heartbeat", t.RaftHeartbeat}, {"raft_election", t.RaftElection}, {"raft_lease", t.RaftLease}, {"renew", t.Renew},
		{"lease", t.Lease}, {"stop_budget", t.StopBudget}, {"disk_stall", t.DiskStall}, {"grant_latency", t.GrantLatency}, {"retry", t.Retry}} {
		if d.v <= 0 || d.v > time.Hour {
			return fmt.Errorf("timing: %s is %v: it must be more than 0 and at most 1h", d.name, d.v)
		}
	}
	if t.Drain < 0 || t.Drain > time.Hour {
		return fmt.Errorf("timing: drain is %v: it must be 0 to 1h", t.Drain)
	}
	for _, r := range rows {
		if r.a > r.b {
			return fmt.Errorf("timing: the rule %s is violated: %v > %v", r.text, r.a, r.b)
		}
	}
	return checkAddressDeadline(t)
}
