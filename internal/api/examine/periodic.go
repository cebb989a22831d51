package examine

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

const (
	// recheckInterval is how often the leader checks that the nodes still have the prerequisites of their
	// groups, because someone may remove a package or change the mode of a script.
	recheckInterval = time.Minute
	// recheckCostFactor makes slow checks run less often. The pause after an examination is at least this
	// multiple of its duration, so checks take at most 1% of a node's time.
	recheckCostFactor = 100
	// recheckIntervalUnsettled replaces recheckInterval while something is missing, so that a repair is noticed
	// quickly.
	recheckIntervalUnsettled = 10 * time.Second
	// recheckIntervalAfterChange applies once after the inspection scope has changed, because a node that has
	// just started may not have been online yet.
	recheckIntervalAfterChange = 2 * time.Second
)

// callShareBlockers is the RPC method with which the leader sends its start blockers to the other nodes.
const callShareBlockers = "examined"

// Run examines the nodes periodically while this node is the leader, until ctx is canceled, and after a node
// has joined or a start has failed. If a group has failback enabled, it also does so as soon as a node has started or the configuration
// has changed.
func (r *Examiner) Run(ctx context.Context) error {
	var due time.Time
	var inspected inspectionScope
	return cluster.RunLoop(ctx, nil, func(bool) time.Duration {
		s := r.State()
		scope, _ := inspectionScopeOf(&s)
		pause := recheckInterval / 4
		if !r.Shadow && slices.ContainsFunc(s.Config.Groups, func(g state.GroupConfig) bool { return g.MovesBack() }) {
			pause = time.Second
		}
		if r.Leader() != r.Self() || r.Shadow || len(s.Config.Groups) == 0 {
			due = time.Time{}
			return pause
		}
		if began := time.Now(); !began.Before(due) || scope != inspected {
			list, settled := r.examineCurrentConfig(ctx, s)
			interval := recheckInterval
			if !settled {
				interval = recheckIntervalUnsettled
			}
			if scope != inspected && !settled {
				interval = recheckIntervalAfterChange
			}
			due, inspected = time.Now().Add(max(interval, recheckCostFactor*time.Since(began))), scope
			r.broadcastStartBlockers(ctx, list)
		}
		return min(pause, time.Until(due))
	})
}

// FindStartBlockers examines the nodes now and returns the resources that they cannot start. It also passes the
// result to the planner.
func (r *Examiner) FindStartBlockers(ctx context.Context) []plan.StartBlocker {
	list, _ := r.examineCurrentConfig(ctx, r.State())
	return list
}

// examineCurrentConfig is FindStartBlockers for a given state. settled is false if something is missing, or if
// a failback may be waiting for a node that did not respond.
func (r *Examiner) examineCurrentConfig(ctx context.Context, s state.State) (list []plan.StartBlocker, settled bool) {
	requests := buildExamineRequests(s.Config, state.Config{}, s.Nodes, true)
	hasDefaultStop := resourcesWithDefaultStop(&s.Config)
	for n, q := range requests {
		times := slices.DeleteFunc(q.Times, func(r state.ResourceConfig) bool { return !hasDefaultStop[r.ID] })
		// A check needs no examination where it is already running.
		requests[n] = examineRequest{Times: times, NeedCoverage: q.NeedCoverage, Resources: slices.DeleteFunc(q.Resources, func(r state.ResourceConfig) bool {
			if !r.IsCheck() {
				return false
			}
			g := s.Group(s.GroupOf(r.ID))
			return r.RunsEverywhere() || g != nil && g.Phase == state.PhaseStarted && g.Owner.Node == n
		})}
	}
	addInterfaceChecks(requests, s.Config)
	answers := r.queryNodes(ctx, s, requests)
	list = append(answers.startBlockers(s.Config), segmentBlockers(r.findSegmentProblems(ctx, s.Config, s, answers))...)
	r.Post(core.StartBlockers(list))
	if _, failback := inspectionScopeOf(&s); !failback {
		return list, len(list) == 0
	}
	inspection, complete := answers.failbackInspection(&s)
	r.Post(core.Inspected(inspection))
	return list, len(list) == 0 && complete && len(answers.unanswered) == 0
}

// broadcastStartBlockers sends the start blockers to the other nodes, any of which may become the next leader.
// Delivery is best effort: a leader that missed them, or is too old to know the RPC, first tries a group where
// it cannot start and then moves on to another node.
func (r *Examiner) broadcastStartBlockers(ctx context.Context, list []plan.StartBlocker) {
	ctx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	if body, err := json.Marshal(list); err == nil {
		cluster.CallAll(ctx, cluster.AnnouncedNodesExcept(r.State(), r.Self()), r.CallIdempotent, callShareBlockers, body)
	}
}

func (r *Examiner) handleShareBlockers(_ context.Context, c cluster.Call) ([]byte, error) {
	var list core.StartBlockers
	if err := json.Unmarshal(c.Body, &list); err != nil {
		return nil, fmt.Errorf("cannot decode the examination results: %w", err)
	}
	r.Post(list)
	return nil, nil
}

// startBlockers returns the resources of enabled groups that each node certainly cannot start.
func (e examineResults) startBlockers(c state.Config) []plan.StartBlocker {
	var out []plan.StartBlocker
	for _, g := range c.Groups {
		if c.StartDisabledBy(g.Name) != "" {
			continue
		}
		for i, r := range g.Resources {
			for _, f := range e.resourceFindings(&c, g, i) {
				if !f.obstacle.Sure && !f.obstacle.Failing || f.presentElsewhere || f.providedBy != "" {
					continue
				}
				for _, n := range f.nodes {
					out = append(out, plan.StartBlocker{
						Group: g.Name, Resource: r.ID, Node: n, Why: reason.NameNode(f.obstacle.Text, ""),
						Unreachable: r.AnnouncedWithBGP() && !f.obstacle.Absent,
					})
				}
			}
		}
	}
	return out
}

// failbackInspection returns the nodes to which each group may fail back. complete is false if a node that
// responded lacks a prerequisite.
func (e examineResults) failbackInspection(s *state.State) (result plan.Inspection, complete bool) {
	result.Revision, complete = s.Revision, true
	for _, g := range s.Config.Groups {
		if !plan.NeedsFailbackInspection(&g) {
			continue
		}
		unfit := e.nodesUnfitForFailback(&s.Config, g)
		complete = complete && len(unfit) == 0
		for _, n := range g.Nodes {
			if _, answered := e.responses[n]; answered && !slices.Contains(unfit, n) {
				result.Passed = append(result.Passed, plan.PassedCheck{Group: g.Name, Node: s.Node(n).Up})
			}
		}
	}
	return result, complete
}

// nodesUnfitForFailback returns the nodes that cannot start group g, or whose storage for it is missing or
// unresponsive. This is stricter than the rule for failover, which accepts a shared disk that only some nodes
// see because the disk may appear at any moment.
func (e examineResults) nodesUnfitForFailback(c *state.Config, g state.GroupConfig) (nodes []ids.Node) {
	for i, r := range g.Resources {
		if r.IP != nil && !r.AnnouncedWithBGP() || r.Copies != "" {
			continue
		}
		for _, f := range e.resourceFindings(c, g, i) {
			if !f.obstacle.Works && f.providedBy == "" && (r.Filesystem != nil || r.IsDisk() || f.obstacle.Failing || f.obstacle.Sure && !f.presentElsewhere) {
				nodes = append(nodes, f.nodes...)
			}
		}
	}
	return nodes
}

// inspectionScope identifies what an inspection covers. A waiting failback needs a new inspection when it changes.
type inspectionScope struct {
	revision uint64
	// generations is the sum of the nodes' generations, each of which only grows.
	generations uint64
	// excludedNodes counts the nodes that are not inspected because they are on standby or in maintenance mode.
	excludedNodes int
	// joinedNodes counts the nodes that have ever been up. It is set even if no group needs an inspection, because a
	// node that joins after a configuration was applied has never been examined.
	joinedNodes int
	// lastFailedStart is the log index of the latest failed start, whose cause an examination may find. It is always set.
	lastFailedStart uint64
}

// inspectionScopeOf returns the scope of an inspection of s, and whether any group needs one.
func inspectionScopeOf(s *state.State) (scope inspectionScope, needed bool) {
	for _, n := range s.Nodes {
		if n.Version != "" {
			scope.joinedNodes++
		}
	}
	for _, g := range s.Groups {
		for _, f := range g.Failures {
			if f.Start {
				scope.lastFailedStart = max(scope.lastFailedStart, f.Index)
			}
		}
	}
	if !slices.ContainsFunc(s.Config.Groups, func(g state.GroupConfig) bool { return plan.NeedsFailbackInspection(&g) }) {
		return scope, false
	}
	scope.revision = s.Revision
	for _, n := range s.Nodes {
		scope.generations += n.Up.Gen
		if s.NodeRestrictions(&n).WithoutDrain().Forbids(state.ActLastResort) {
			scope.excludedNodes++
		}
	}
	return scope, true
}
