package status

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
)

const (
	// leaderlessAfter is how long a node has no leader before it looks for the cause. Elections are faster.
	leaderlessAfter        = 5 * time.Second
	leaderlessPollInterval = time.Second
	// voterTimeout bounds the wait for the voters' answers.
	voterTimeout = time.Second
	// StoreStallThreshold is how long a write to the store may take before the disk is reported as hanging.
	StoreStallThreshold = 2 * time.Second
)

// LeaderlessLog is what raft knows.
type LeaderlessLog interface {
	Leader() (ids.Node, uint64)
	LastIndex() uint64
	StoreStall() time.Duration
	VotesHeld() bool
}

// LeaderlessMesh is what the mesh knows of TCP.
type LeaderlessMesh interface {
	Ways() []mesh.PathStatus
	Refused(ids.Node) (bool, time.Duration)
}

// LeaderlessOptions is what NewLeaderless needs.
type LeaderlessOptions struct {
	cluster.Cluster
	Raft LeaderlessLog
	Mesh LeaderlessMesh
	// Port is the cluster's.
	Port int
	// View is what this node sees now. Voters lists the other voters, as far as its store says. Silent lists the
	// nodes that are not heard.
	View   func(context.Context) (core.View, error)
	Voters func() []ids.Node
	Silent func() []ids.Node
	// Fails returns why the daemon of a node does not start, by its own recent report, or "".
	Fails func(ids.Node) string
	// SetBack reports whether this node's store was found to be an old copy.
	SetBack func() bool
	// Tell reports something about this node in the log and in the events.
	Tell func(reason.Reason)
}

// Leaderless finds out why this node has no leader.
type Leaderless struct {
	LeaderlessOptions
	mu           sync.Mutex
	lastLeaderAt time.Time
	cause        leaderlessCause // zero if there is a leader, or was until a moment ago
	lastReported string
	// periodStart and until are the newest time in which it had no leader for long.
	periodStart, periodEnd time.Time
}

// NewLeaderless also registers the answers to other nodes.
func NewLeaderless(opts LeaderlessOptions, calls cluster.CallMux) *Leaderless {
	l := &Leaderless{LeaderlessOptions: opts, lastLeaderAt: time.Now()}
	calls.Handle(callLog, func(context.Context, cluster.Call) ([]byte, error) { return json.Marshal(l.localLogReport()) })
	return l
}

// callLog asks a node for its localLogReport.
const callLog = "log"

// localLogReport is what a node says of its log, and of the nodes that it reaches, to one that has no leader.
type logReport struct {
	Last    uint64   `json:"last"`             // the end of its log
	Leader  ids.Node `json:"leader,omitempty"` // whom it follows
	StallMS int64    `json:"stall_ms,omitempty"`
	// Held says that it does not vote until its peers have confirmed that its store is the newest they know.
	Held bool `json:"held,omitempty"`
	// SetBack says that one of them knows a newer one.
	SetBack bool `json:"set_back,omitempty"`
	// Shut are the nodes to which TCP passes on no link.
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

// condition returns the cause as a condition, if there is one.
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
	return plan.Condition{Subject: string(l.Self()), Reason: r}, true
}

// PutCauseFirst puts the cause before the conditions that follow from it. It removes those that are wrong then: that an
// election is running, or that none of no voters can be reached.
func (l *Leaderless) PutCauseFirst(list []plan.Condition) []plan.Condition {
	isSuperseded := func(c plan.Condition) bool {
		return c.Reason.Code == reason.NoLeader || c.Reason.Code == reason.NoQuorum && c.Reason.Get("voters") == "0"
	}
	c, ok := l.condition()
	ok = ok && !slices.ContainsFunc(list, func(c plan.Condition) bool {
		return slices.Contains([]reason.Code{reason.OtherWentOn, reason.VoteUnbelieved, reason.VoteWaits}, c.Reason.Code) // they say more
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

// Explain adds the cause to an explanation that was made without a leader.
func (l *Leaderless) Explain(leader ids.Node, e control.Explanation) control.Explanation {
	if c, ok := l.condition(); ok && leader == "" && e.Verdict != "" {
		e.Verdict += "; " + c.Reason.Text()
		e.Code, e.Action = string(c.Reason.Code), c.Reason.Action()
	}
	return e
}

// HadLeaderRecently reports whether this node had a leader a moment ago.
func (l *Leaderless) HadLeaderRecently() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.lastLeaderAt) < 2*leaderlessPollInterval
}

// WasLeaderlessAt reports whether this node was without a leader at a time, so that it reads only now what happened then. It is
// false while l is not made yet.
func (l *Leaderless) WasLeaderlessAt(at time.Time) bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return at.After(l.periodStart.Add(-leaderlessAfter)) && at.Before(l.periodEnd)
}

// IsAtFault reports whether a voter is among the causes.
func (l *Leaderless) IsAtFault(n ids.Node) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.cause.faultyVoters, n)
}

// Run looks for the cause while this node has no leader, and reports it once.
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
	if time.Since(l.lastLeaderAt) < leaderlessAfter { // nobody else writes l.since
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

// hasLeader reports whether this node has a leader. While its disk hangs, raft still names one that may be gone.
func (l *Leaderless) hasLeader() bool {
	leader, _ := l.Raft.Leader()
	return leader != "" && (l.Raft.StoreStall() < StoreStallThreshold || !slices.Contains(l.Silent(), leader))
}

// probeVoters collects what is known of every voter. Those that do not answer are judged by their heartbeats and
// by the state of TCP.
func (l *Leaderless) probeVoters(ctx context.Context) []voterProbe {
	ctx, cancel := context.WithTimeout(ctx, voterTimeout)
	defer cancel()
	v, err := l.View(ctx)
	if err != nil {
		return nil
	}
	own, paths := l.localLogReport(), l.Mesh.Ways()
	votes := slices.Contains(v.Servers, core.Server{Name: l.Self(), Voter: true})
	out := []voterProbe{{name: l.Self(), isSelf: true, report: &own, isVoter: votes}}
	for _, name := range l.Voters() {
		x := voterProbe{name: name, isVoter: true, hasHeartbeats: HasHeartbeats(v, name), startError: l.Fails(name)}
		x.neverSeen = !slices.ContainsFunc(v.Peers, func(p heartbeat.PeerView) bool { return p.Peer == name && p.Ever })
		x.connRefused, _ = l.Mesh.Refused(name)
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
	}
	wg.Wait()
	return out
}

// requestLogReport asks a node for its localLogReport. An older version answers without one.
func (l *Leaderless) requestLogReport(ctx context.Context, to ids.Node) (*logReport, bool) {
	b, err := l.CallIdempotent(ctx, to, callLog, nil)
	var w logReport
	if err == nil && json.Unmarshal(b, &w) == nil {
		return &w, true
	}
	return nil, cluster.IsRemoteError(err)
}
