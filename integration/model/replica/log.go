package replica

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// The names of the only group and its only resource.
const (
	Group    ids.Group    = "db"
	Resource ids.Resource = "ocf:database"
)

const (
	maxNodes   = 3
	maxDelayed = 2
	noOwner    = -1
)

var nodeNames = [maxNodes]ids.Node{"n1", "n2", "n3"}

// A nodeSet is a set of indexes into nodeNames.
type nodeSet uint8

func (s nodeSet) has(i int) bool        { return s&(1<<i) != 0 }
func (s nodeSet) with(i int) nodeSet    { return s | 1<<i }
func (s nodeSet) without(i int) nodeSet { return s &^ (1 << i) }

// A logKey is the part of a log state that determines the effect of later entries. For indexes, epochs and
// boots, it records only whether they are the current ones.
type logKey struct {
	owner    int
	inSync   nodeSet
	fencing  nodeSet // nodes that are marked for fencing
	stray    nodeSet // nodes that have reported a primary since the newest grant
	requests [maxDelayed]requestKey
	// deposed is set after a Lapse. The two sets hold the nodes that report that they have detached from the current
	// owner, and from an earlier one.
	deposed                   bool
	detached, detachedEarlier nodeSet
	// stop is the stop position, as a number of writes, and behindStop holds the nodes that report that they have fewer.
	stop       int
	behindStop nodeSet
	async      nodeSet
	required   int // state.State.RequiredStandbys
}

// A requestKey describes an Include, an Exclude or a position that is in flight.
type requestKey struct {
	pending, include bool
	node             int
	sameEpoch        bool
	sameVersion      bool // not set for an Exclude
	position         int
}

// A logState is a replicated state together with the requests that are in flight. One logState represents all
// states with the same key, so state.Apply runs once for each operation on it, however many worlds share it.
type logState struct {
	logKey
	state   state.State
	delayed [maxDelayed]state.ReplicaSet
	// mayPromote and otherPrimary cache what the owner's core.ReplicaPlan says about a promotion.
	mayPromote, otherPrimary bool
	next                     [numOps][maxNodes][4]struct {
		known bool
		to    *logState
	}
}

// hasPendingInclude reports whether an Include under the current grant is in flight.
func (l *logState) hasPendingInclude() bool {
	return slices.ContainsFunc(l.requests[:], func(r requestKey) bool { return r.include && r.sameEpoch })
}

// isRejoiningSet reports whether node i is the owner and has an Include of itself in flight that the log would
// accept.
func (l *logState) isRejoiningSet(i int) bool {
	return i == l.owner && slices.Contains(l.requests[:], requestKey{pending: true, include: true, node: i, sameEpoch: true, sameVersion: true})
}

// An op is an operation on a logState. It concerns a node, and some have a small argument.
type op int

const (
	opGrant op = iota
	opRelease
	opOpenFence
	opConfirmFence
	opAccept
	opRejoin
	opReport // the argument is a combination of reportLost and reportPrimary
	opInclude
	opExclude
	opSendInclude // the argument is the slot for the request
	opSendExclude
	opDeliver
	opLapse
	opLapsed
	opReportDetached
	opRecordStop // the argument is the position
	opReportBehindStop
	opSwitchAsync
	opConfirm // the argument is the position
	opSendConfirm
	numOps
)

const (
	reportLost = 1 << iota
	reportPrimary
)

// A logGraph holds the log states that have been reached.
type logGraph struct {
	apply  ApplyFunc
	nodes  int
	detach bool
	config *Config
	known  map[logKey]*logState
}

// transition returns the state that results from an operation on l, or nil if the log refuses the operation.
// Results are cached.
func (g *logGraph) transition(l *logState, o op, node, arg int) *logState {
	edge := &l.next[o][node][arg]
	if !edge.known {
		e := logEditor{apply: g.apply, state: l.state, delayed: l.delayed}
		if e.applyOp(o, node, arg); e.err == nil {
			edge.to = g.intern(&e)
		}
		edge.known = true
	}
	return edge.to
}

// intern returns the shared logState that has the same key as the editor's state, and creates it if necessary.
func (g *logGraph) intern(e *logEditor) *logState {
	s := &e.state
	group, replica := s.Group(Group), s.Replica(Resource)
	key := logKey{owner: slices.Index(nodeNames[:], group.Owner.Node), deposed: group.LapseAt != 0, stop: int(replica.Stop.Offset)}
	key.required = s.RequiredStandbys(&s.Config.Groups[0].Resources[0])
	for i, name := range nodeNames[:g.nodes] {
		if slices.Contains(replica.Complete, name) {
			key.inSync = key.inSync.with(i)
		}
		if s.IsMarkedForFencing(name, s.Node(name).Up.Boot) {
			key.fencing = key.fencing.with(i)
		}
		if c := s.LatestReplicaReport(Resource, name); c != nil && c.Primary && c.After == group.LastEpoch {
			key.stray = key.stray.with(i)
		}
		if s.Config.Group(Group).AsyncNode(name) != nil {
			key.async = key.async.with(i)
		}
		if s.ResourceBehindStop(s.Config.Group(Group), name) != "" {
			key.behindStop = key.behindStop.with(i)
		}
		switch c := s.LatestReplicaReport(Resource, name); {
		case c == nil || c.Detached == 0:
		case c.Detached == group.Epoch:
			key.detached = key.detached.with(i)
		default:
			key.detachedEarlier = key.detachedEarlier.with(i)
		}
	}
	for slot, r := range e.delayed {
		if r.Node != "" {
			key.requests[slot] = requestKey{
				pending: true, include: r.Complete, node: slices.Index(nodeNames[:], r.Node),
				sameEpoch: r.Epoch == group.Epoch, sameVersion: r.Version == replica.Version, position: int(r.Stop.Offset),
			}
		}
	}
	l := g.known[key]
	if l == nil {
		l = &logState{logKey: key, state: e.state, delayed: e.delayed}
		if key.owner != noOwner {
			p := replicaPlan(&l.state, group.Owner.Node)
			l.mayPromote, l.otherPrimary = p.CheckPromotion("database") == nil, p.OtherPrimary() != ""
		}
		g.known[key] = l
	}
	return l
}

// initial returns the log state of a cluster in which all nodes are in the in-sync set and the first one owns
// the group.
func (g *logGraph) initial() (*logState, error) {
	e := logEditor{apply: state.Apply}
	timing, _ := state.Profile("default")
	config := state.Config{Cluster: "model", Timing: timing, Groups: []state.GroupConfig{{
		Name: Group, Nodes: nodeNames[:g.nodes], StartTimeout: time.Second, StopTimeout: time.Second,
		Resources: []state.ResourceConfig{{
			ID: Resource, Copies: state.Promoted, OCF: &state.OCFResource{Provider: "model", Agent: "database"},
			MinStandbys: g.config.MinStandbys,
		}},
	}}}
	if r := &config.Groups[0].Resources[0]; g.config.DefaultStandby {
		r.OCF, r.Other = nil, state.NewOther("postgresql", struct{}{})
	}
	if g.detach {
		config.Groups[0].Resources[0].ProofLife = timing.AddressLifetime()
	}
	for i, name := range nodeNames[:g.nodes] {
		e.admit(i)
		device := state.FenceDevice{ID: "bmc", Level: 1, IPMI: &state.IPMIOpts{Host: "bmc-" + string(name)}}
		config.Nodes = append(config.Nodes, state.NodeConfig{Name: name, Fence: []state.FenceDevice{device}})
	}
	e.commit(state.Raise{To: state.Format})
	e.commit(state.ConfigSet{Config: config, Operator: "model"})
	for i := range g.nodes {
		c := resources.ReplicaStatus{Is: state.CopyReady}
		if i == 0 || !g.config.FirstStart {
			c.Origin = "empty"
		}
		e.report(i, c)
	}
	if e.applyOp(opGrant, 0, 0); e.err != nil {
		return nil, fmt.Errorf("set up the log: %w", e.err)
	}
	return g.intern(&e), nil
}

// A logEditor applies entries to a state. After the first refusal it does nothing.
type logEditor struct {
	apply   ApplyFunc
	state   state.State
	delayed [maxDelayed]state.ReplicaSet
	err     error
}

type refusalError struct{ reason.Reason }

func (r refusalError) Error() string { return r.Text() }

func (e *logEditor) commit(cmd state.Command) {
	if e.err != nil {
		return
	}
	var r state.Result
	if e.state, r = e.apply(e.state, e.state.Index+1, state.Entry{At: 1, Cmd: cmd}); !r.OK() {
		e.err = refusalError{r.Refused}
	}
}

func (e *logEditor) applyOp(o op, i, arg int) {
	s, name := &e.state, nodeNames[i]
	group, up := s.Group(Group), s.Node(name).Up
	switch o {
	case opGrant:
		e.commit(state.Grant{Group: Group, To: up, Revision: s.Revision})
	case opRelease:
		e.commit(state.Released{Group: Group, Inc: up, Epoch: group.Epoch})
	case opOpenFence:
		e.commit(state.FenceIntent{Target: up, Reason: reason.New(reason.LostSilent), Operator: "operator"})
	case opConfirmFence:
		evidence := state.Evidence{Kind: state.Human, Operator: "operator", Why: "off"}
		e.commit(state.FenceConfirm{Fence: s.OpenFence(name, up.Boot).ID, Evidence: evidence})
		e.boot(i)
	case opAccept:
		number, _ := s.DataLoss(Resource, name)
		e.commit(state.ReplicaAccept{Group: Group, Node: name, Loss: number, Operator: "operator"})
	case opRejoin:
		e.commit(state.NodeRemove{Name: name, Operator: "operator"})
		e.admit(i)
	case opReport:
		c := resources.ReplicaStatus{Is: state.CopyReady, Primary: arg&reportPrimary != 0}
		if arg&reportLost != 0 {
			c.Is = state.CopyLost
		}
		e.report(i, c)
	case opInclude, opExclude:
		e.commit(e.inSyncSetCommand(name, o == opInclude))
	case opSendInclude, opSendExclude:
		e.delayed[arg] = e.inSyncSetCommand(name, o == opSendInclude)
	case opDeliver:
		e.commit(e.delayed[arg])
	case opLapse:
		e.commit(state.Lapse{Group: Group, Epoch: group.Epoch})
	case opLapsed:
		e.commit(state.Lapsed{Group: Group, Epoch: group.Epoch, At: group.LapseAt, Waited: group.LapseFor})
	case opRecordStop:
		if cmd, needed := replicaPlan(s, name).StopEntry(state.Position{Offset: int64(arg)}); needed {
			e.commit(cmd)
		}
	case opConfirm, opSendConfirm:
		cmd, needed := replicaPlan(s, name).ConfirmedEntry(resources.ReplicaStatus{Confirmed: state.Position{Offset: int64(arg)}}, s)
		switch {
		case needed && o == opConfirm:
			e.commit(cmd)
		case needed:
			e.delayed[0] = cmd
		}
	case opReportBehindStop:
		e.report(i, resources.ReplicaStatus{Is: state.CopyLost, Cause: state.CauseBehindStop})
	case opSwitchAsync:
		e.switchAsync(i)
	case opReportDetached:
		e.report(i, resources.ReplicaStatus{Is: state.CopyReady, Detached: true})
	}
}

func (e *logEditor) admit(i int) {
	cmd := state.NodeAdmit{
		Name: nodeNames[i], Role: state.Member,
		Links: []state.LinkAddr{{Interface: "eth0", Addr: fmt.Sprintf("10.0.0.%d", i+1)}},
	}
	if len(e.state.Nodes) > 0 {
		cmd.TokenHash = strings.Repeat(fmt.Sprintf("%016x", e.state.Index), 4)
		e.commit(state.TokenMint{Hash: cmd.TokenHash, Expires: 2, By: "model"})
	}
	e.commit(cmd)
	e.boot(i)
}

func (e *logEditor) boot(i int) {
	boot := ids.Boot(fmt.Sprintf("boot-%d", e.state.Index))
	e.commit(state.NodeUp{Node: nodeNames[i], Boot: boot, Session: e.state.Index, Version: state.VersionWithFormat("model")})
}

func replicaPlan(s *state.State, self ids.Node) core.ReplicaPlan {
	return core.PlanReplica(s, Resource, core.ReplicaFacts{Self: self})
}

// report commits what node i would report after a check with the given result.
func (e *logEditor) report(i int, c resources.ReplicaStatus) {
	if e.err != nil {
		return
	}
	if cmd, changed := replicaPlan(&e.state, nodeNames[i]).ReportEntry(c, &e.state); changed {
		e.commit(cmd)
	}
}

// inSyncSetCommand returns the owner's Include or Exclude for a node.
func (e *logEditor) inSyncSetCommand(name ids.Node, include bool) state.ReplicaSet {
	p := replicaPlan(&e.state, e.state.Group(Group).Owner.Node)
	if include {
		return p.IncludeEntry(name, p.View)
	}
	return p.ExcludeEntry(name, "it does not confirm writes", 0)
}
