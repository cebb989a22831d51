package status

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

const (
	// leaderlessAfter is how long a node must be without a leader before it looks for the cause. A normal
	// election takes less time.
	leaderlessAfter        = 5 * time.Second
	leaderlessPollInterval = time.Second
	// voterTimeout bounds the wait for the voters' responses.
	voterTimeout = time.Second
	// StoreStallThreshold is how long a write to the Raft store may take before the disk is reported as
	// stalled.
	StoreStallThreshold = 2 * time.Second
)

// LeaderlessLog is the part of the Raft node that Leaderless needs.
type LeaderlessLog interface {
	Leader() (ids.Node, uint64)
	LastIndex() uint64
	StoreStall() time.Duration
	VotesHeld() bool
}

// LeaderlessMesh provides the state of the TCP connections to the other nodes.
type LeaderlessMesh interface {
	Ways() []mesh.PathStatus
	Refused(ids.Node) (bool, time.Duration)
}

// LeaderlessOptions holds the dependencies of a Leaderless.
type LeaderlessOptions struct {
	cluster.Cluster
	Raft LeaderlessLog
	Mesh LeaderlessMesh
	// Port is the cluster's TCP port.
	Port int
	// View returns this node's current view. Voters returns the other voters according to this node's Raft
	// store. Silent returns the nodes whose heartbeats have stopped.
	View   func(context.Context) (core.View, error)
	Voters func() []ids.Node
	Silent func() []ids.Node
	// Fails returns the error that a node has recently reported for its daemon's failure to start, or "".
	Fails func(ids.Node) string
	// IsRejected, which may be nil, reports whether a firewall rejects a connection through the given interface.
	IsRejected func(ctx context.Context, iface string, to netip.AddrPort) bool
	// FenceReadings, which may be nil, reports whether a node's fence devices have found it powered off, and whether they are all silent.
	FenceReadings func(ids.Node) (isOff, areSilent bool)
	// SetBack reports whether this node's Raft store was found to have been restored from an older copy.
	SetBack func() bool
	// IsRenumbered, if not nil, reports whether this node's addresses differ from those in its Raft log.
	IsRenumbered func() bool
	// Tell reports a diagnosis about this node in the daemon's log and in the event log.
	Tell func(reason.Reason)
}

// Leaderless diagnoses why this node has no leader.
type Leaderless struct {
	LeaderlessOptions
	mu           sync.Mutex
	lastLeaderAt time.Time
	cause        leaderlessCause // zero if there is a leader, or was one within leaderlessAfter
	// the cause that was last passed to Tell
	lastReported string
	// periodStart and periodEnd bound the most recent period without a leader that lasted at least
	// leaderlessAfter.
	periodStart, periodEnd time.Time
}

// NewLeaderless returns a Leaderless and registers its RPC handler with calls.
func NewLeaderless(opts LeaderlessOptions, calls cluster.CallMux) *Leaderless {
	l := &Leaderless{LeaderlessOptions: opts, lastLeaderAt: time.Now()}
	calls.Handle(callLog, func(context.Context, cluster.Call) ([]byte, error) { return json.Marshal(l.localLogReport()) })
	return l
}

// callLog is the RPC method that requests a node's logReport.
const callLog = "log"

// logReport describes a node's Raft log and TCP connectivity to a peer that has no leader.
type logReport struct {
	Last    uint64   `json:"last"`             // the last index of the node's log
	Leader  ids.Node `json:"leader,omitempty"` // the leader that the node follows
	StallMS int64    `json:"stall_ms,omitempty"`
	// Held is set if the node withholds its votes until its peers have confirmed that its store is the newest
	// one they know of.
	Held bool `json:"held,omitempty"`
	// SetBack is set if a peer knows of a newer store, which means that the node's store was rolled back.
	SetBack bool `json:"set_back,omitempty"`
	// Shut lists the nodes to which TCP is blocked on every link.
	Shut []ids.Node `json:"shut,omitempty"`
}

func (l *Leaderless) localLogReport() logReport {
	leader, _ := l.Raft.Leader()
	return logReport{
		Last:    l.Raft.LastIndex(),
		Leader:  leader,
		StallMS: l.Raft.StoreStall().Milliseconds(),
		Held:    l.Raft.VotesHeld(),
		SetBack: l.SetBack(),
		Shut:    TCPBlockedPeers(l.Mesh.Ways()),
	}
}

// condition returns the diagnosed cause as a condition, or false if there is none.
func (l *Leaderless) condition() (plan.Condition, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cause.why == "" {
		return plan.Condition{}, false
	}
	age := time.Since(l.lastLeaderAt).Round(time.Second)
	r := reason.New(reason.Leaderless,
		"node", string(l.Self()),
		"age", age.String(),
		"why", l.cause.why,
		"remedy", l.cause.remedy,
	)
	if l.cause.othersLeader != "" {
		r = r.With("others_leader", string(l.cause.othersLeader))
	}
	return plan.Condition{Subject: string(l.Self()), Reason: r}, true
}

// PutCauseFirst returns list with the diagnosed cause ahead of the conditions that result from it. It removes
// the conditions that would then be misleading: that an election is in progress, or that zero of zero voters
// are reachable. It may overwrite list.
func (l *Leaderless) PutCauseFirst(list []plan.Condition) []plan.Condition {
	isSuperseded := func(c plan.Condition) bool {
		return c.Reason.Code == reason.NoLeader || c.Reason.Code == reason.NoQuorum && c.Reason.Get("voters") == "0"
	}
	c, ok := l.condition()
	ok = ok && !slices.ContainsFunc(list, func(c plan.Condition) bool {
		// These conditions are more specific.
		return slices.Contains([]reason.Code{reason.OtherWentOn, reason.VoteUnbelieved, reason.VoteWaits}, c.Reason.Code)
	})
	if !ok || !slices.ContainsFunc(list, func(c plan.Condition) bool {
		return isSuperseded(c) || c.Reason.Code == reason.NoQuorum
	}) {
		return list
	}
	if own := localLinkCause(l.Self(), list, l.Mesh.Ways()); own.why != "" {
		c.Reason = reason.New(reason.Leaderless,
			"node", string(l.Self()),
			"age", c.Reason.Get("age"),
			"why", own.why,
			"remedy", own.remedy,
		)
	}
	return append([]plan.Condition{c}, slices.DeleteFunc(list, isSuperseded)...)
}

// AddCauseToExplanation adds the diagnosed cause to an explanation that was produced without a leader.
func (l *Leaderless) AddCauseToExplanation(leader ids.Node, e control.Explanation) control.Explanation {
	if c, ok := l.condition(); ok && leader == "" && e.Verdict != "" {
		e.Verdict += "; " + c.Reason.Text()
		setVerdictReason(&e, c.Reason)
	}
	return e
}

// HadLeaderRecently reports whether this node had a leader within the last two poll intervals.
func (l *Leaderless) HadLeaderRecently() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.lastLeaderAt) < 2*leaderlessPollInterval
}

// WasLeaderlessAt reports whether this node had no leader at the given time, and therefore learns only now what
// happened then. It returns false if l is nil because it has not been created yet.
func (l *Leaderless) WasLeaderlessAt(at time.Time) bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return at.After(l.periodStart.Add(-leaderlessAfter)) && at.Before(l.periodEnd)
}

// IsAtFault reports whether voter n is part of the diagnosed cause.
func (l *Leaderless) IsAtFault(n ids.Node) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.cause.faultyVoters, n)
}

// Run looks for the cause whenever this node has no leader, until ctx is done. It reports a cause once, and
// again only if the cause changes.
func (l *Leaderless) Run(ctx context.Context) error {
	return cluster.Every(ctx, leaderlessPollInterval, func() { l.diagnose(ctx) })
}

func (l *Leaderless) diagnose(ctx context.Context) {
	if l.hasLeader() {
		l.mu.Lock()
		l.lastLeaderAt, l.cause, l.lastReported = time.Now(), leaderlessCause{}, ""
		l.mu.Unlock()
		return
	}
	if time.Since(l.lastLeaderAt) < leaderlessAfter { // No lock is needed, because only this goroutine writes lastLeaderAt.
		return
	}
	c := findLeaderlessCause(l.Self(), l.Port, l.probeVoters(ctx))
	l.mu.Lock()
	l.cause, l.periodStart, l.periodEnd = c, l.lastLeaderAt, time.Now().Add(2*leaderlessPollInterval)
	changed := c.why != l.lastReported
	l.lastReported = c.why
	l.mu.Unlock()
	if x, ok := l.condition(); ok && changed {
		l.Tell(x.Reason)
	}
}

// hasLeader reports whether this node has a leader. While the local disk is stalled, Raft keeps naming a leader
// that may be gone, so the leader's heartbeats are checked as well.
func (l *Leaderless) hasLeader() bool {
	leader, _ := l.Raft.Leader()
	return leader != "" && (l.Raft.StoreStall() < StoreStallThreshold || !slices.Contains(l.Silent(), leader))
}

// probeVoters collects what is known about this node and every other voter. A voter that does not respond is
// assessed by its heartbeats and the state of its TCP connections.
func (l *Leaderless) probeVoters(ctx context.Context) []voterProbe {
	ctx, cancel := context.WithTimeout(ctx, voterTimeout)
	defer cancel()
	v, err := l.View(ctx)
	if err != nil {
		return nil
	}
	own, paths := l.localLogReport(), l.Mesh.Ways()
	votes := slices.Contains(v.Servers, core.Server{Name: l.Self(), Voter: true})
	out := []voterProbe{{name: l.Self(), isSelf: true, report: &own, isVoter: votes, isRenumbered: l.IsRenumbered != nil && l.IsRenumbered()}}
	for _, name := range l.Voters() {
		x := voterProbe{name: name, isVoter: true, hasHeartbeats: HasHeartbeats(v, name), startError: l.Fails(name)}
		x.neverSeen = !slices.ContainsFunc(v.Peers, func(p heartbeat.PeerView) bool { return p.Peer == name && p.Ever })
		x.connRefused, _ = l.Mesh.Refused(name)
		if l.FenceReadings != nil && !x.hasHeartbeats && !x.connRefused { // The reading may be from before a boot.
			x.isOff, x.areDevicesSilent = l.FenceReadings(name)
		}
		for _, w := range paths {
			if w.Peer == name {
				x.links = append(x.links, w)
			}
		}
		out = append(out, x)
	}
	var wg sync.WaitGroup
	for i := range out {
		if x := &out[i]; !x.isSelf && !IsTCPBlocked(paths, x.name) {
			wg.Go(func() { x.report, x.responded = l.requestLogReport(ctx, x.name) })
		}
		if x := &out[i]; x.connRefused && !x.hasHeartbeats {
			wg.Go(func() { x.isRejected = l.isRejected(ctx, x.links) })
		}
	}
	wg.Wait()
	return out
}

// isRejected reports whether a firewall rejects connections on all of the given paths.
func (l *Leaderless) isRejected(ctx context.Context, paths []mesh.PathStatus) bool {
	return l.IsRejected != nil && len(paths) > 0 && !slices.ContainsFunc(paths, func(w mesh.PathStatus) bool {
		return !l.IsRejected(ctx, w.Link, netip.AddrPortFrom(w.At, uint16(l.Port)))
	})
}

// requestLogReport requests a node's logReport and reports whether the node responded. An older version
// responds without a report.
func (l *Leaderless) requestLogReport(ctx context.Context, to ids.Node) (*logReport, bool) {
	b, err := l.CallIdempotent(ctx, to, callLog, nil)
	var w logReport
	if err == nil && json.Unmarshal(b, &w) == nil {
		return &w, true
	}
	return nil, cluster.IsRemoteError(err)
}
