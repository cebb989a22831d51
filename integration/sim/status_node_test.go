package sim

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/events"
	"github.com/picket-ha/picket/internal/report/status"
)

// statusNode connects the daemon's status package to a simulated process. Calls between nodes take no time.
type statusNode struct {
	cluster.Cluster // Nil: status must not propose anything.

	p       *process
	worldMu *sync.Mutex // see statusJudge
	peers   func(*process) *statusNode
	calls   cluster.CallMux
	status  *status.Status
	events  *events.EventLog
	stop    context.CancelFunc

	// applied is the newest entry at the last check, and judged the newest one whose downtime was checked.
	applied, judged uint64
	// completeSince is the time since which the process has applied every entry promptly. The daemon fetches older events
	// from its disk and from other nodes, which is not simulated.
	completeSince time.Duration
}

var errNoAnswer = errors.New("no answer")

func newStatusNode(p *process, worldMu *sync.Mutex, peers func(*process) *statusNode) *statusNode {
	ctx, stop := context.WithCancel(context.Background())
	n := &statusNode{p: p, worldMu: worldMu, peers: peers, calls: cluster.CallMux{}, events: events.NewEventLog(512), stop: stop,
		completeSince: p.m.w.now}
	silent := func() []ids.Node { return p.currentHeartbeat().Silent }
	leaderless := status.NewLeaderless(status.LeaderlessOptions{
		Cluster: n,
		Raft:    statusRaft{p.raft, worldMu},
		Mesh:    n,
		Port:    6940,
		View:    n.View,
		Voters:  n.otherVoters,
		Silent:  silent,
		Fails:   func(ids.Node) string { return "" },
		SetBack: func() bool { return false },
		Tell:    func(reason.Reason) {},
	}, n.calls)
	conditions := &status.Conditions{}
	n.status = status.New(status.Options{
		Source:     n,
		Name:       "sim",
		Began:      time.Now(),
		Mesh:       n,
		Raft:       statusRaft{p.raft, worldMu},
		Timing:     func(state.State) state.Timing { return p.m.w.timing() },
		Silent:     silent,
		Conditions: conditions,
		Keys:       func(state.State) []plan.Condition { return nil },
		Drilled:    func() int64 { return 0 },
		Agents:     func() string { return "" },
		Reports:    status.NewReports(status.ReportsOptions{Cluster: n, Conditions: conditions}, n.calls),
		Leaderless: leaderless,
		Log:        n.events,
	}, n.calls)
	for _, run := range []func(context.Context) error{leaderless.Run, n.status.Run} {
		go func() { _ = run(ctx) }() // It returns only when ctx is canceled.
	}
	return n
}

// isResponsive reports whether a process would answer a request now.
func (p *process) isResponsive() bool {
	return p != nil && !p.dead && !p.paused && !p.stall.active && p.m.isOn() && !p.m.frozen
}

func (n *statusNode) Self() ids.Node                  { return n.p.m.name }
func (n *statusNode) State() state.State              { return n.p.raft.st }
func (n *statusNode) Known() (state.State, time.Time) { return n.State(), time.Time{} }
func (n *statusNode) Leads() bool                     { return n.p.raft.role == leaderRole }
func (n *statusNode) Leader() ids.Node                { return n.p.raft.leader }

func (n *statusNode) View(context.Context) (core.View, error) {
	n.worldMu.Lock()
	defer n.worldMu.Unlock()
	if !n.p.isResponsive() {
		return core.View{}, errNoAnswer
	}
	return n.p.core.View(), nil
}

func (n *statusNode) CallIdempotent(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error) {
	w := n.p.m.w
	m := w.machine(to)
	if !m.proc.isResponsive() || !w.canConnect(n.p.m, m) {
		return nil, errNoAnswer
	}
	other := n.peers(m.proc)
	if other == nil || other.calls[method] == nil { // A process that has just started has no notifier yet.
		return nil, errNoAnswer
	}
	return other.calls[method](ctx, cluster.Call{From: n.Self(), Body: body})
}

func (n *statusNode) otherVoters() (names []ids.Node) {
	for _, name := range voters(n.p.raft.conf) {
		if name != n.Self() {
			names = append(names, name)
		}
	}
	return names
}

func (n *statusNode) Refused(peer ids.Node) (bool, time.Duration) { return n.p.refused[peer], 0 }

func (n *statusNode) Ways() (ways []mesh.PathStatus) {
	for _, to := range n.p.heartbeatPaths {
		way := mesh.PathStatus{Peer: to.peer, Link: nicName(to.nic)}
		if n.p.m.tcpBlocked || n.p.m.w.machine(to.peer).tcpBlocked {
			way.TCP = mesh.TCPBlocked
		}
		ways = append(ways, way)
	}
	return ways
}

// statusRaft is the simulator's Raft server as the status package sees it.
type statusRaft struct {
	s       *raftServer
	worldMu *sync.Mutex
}

func (r statusRaft) Committed() uint64 { return r.s.st.Index }
func (r statusRaft) Term() uint64      { return r.s.storage.term }
func (r statusRaft) Leader() (ids.Node, uint64) {
	r.worldMu.Lock()
	defer r.worldMu.Unlock()
	return r.s.leader, r.s.storage.term
}

func (r statusRaft) VotesHeld() bool { return false }

func (r statusRaft) LastIndex() uint64 {
	index, _ := r.s.lastEntry()
	return index
}

func (r statusRaft) StoreStall() time.Duration {
	if m := r.s.p.m; m.isDiskStalled() {
		return m.w.now - m.diskFaults.stallStart
	}
	return 0
}

func (r statusRaft) Followers() (list []raftnode.Follower) {
	m := r.s.p.m
	for _, name := range voters(r.s.conf) {
		f := raftnode.Follower{Name: name, LastContact: -1}
		if at := r.s.lastResponse[name]; at > r.s.leaderSince {
			f.LastContact = m.w.now - at
		}
		list = append(list, f)
	}
	return list
}

// VerifyLeader succeeds if a quorum would acknowledge this leader's term now.
func (r statusRaft) VerifyLeader(context.Context) error {
	self, acks := r.s.p.m, 0
	for _, name := range voters(r.s.conf) {
		m := self.w.machine(name)
		if m == self || m.proc != nil && !m.proc.paused && !m.frozen && self.w.canConnect(self, m) && m.disk.term <= self.disk.term {
			acks++
		}
	}
	if r.s.role != leaderRole || r.s.p.isTooStalledToLead() || !r.s.isQuorum(acks) {
		return errNoAnswer
	}
	return nil
}
