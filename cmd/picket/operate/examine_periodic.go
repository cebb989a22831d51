package operate

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// recheckInterval is how often the nodes are asked whether they still have what the groups need: somebody may
	// remove a package, or a script's mode. Slow checks run less often, so that they take a node at most a
	// hundredth of its time.
	recheckInterval   = time.Minute
	recheckCostFactor = 100
	// recheckIntervalUnsettled is the same while something is missing, for whoever is repairing it.
	recheckIntervalUnsettled = 10 * time.Second
	// recheckIntervalAfterChange applies once after a node has started, because it may not have been online yet.
	recheckIntervalAfterChange = 2 * time.Second
)

// callShareBlockers tells a node what the leader has found.
const callShareBlockers = "examined"

// Run examines the nodes periodically while this node leads, until ctx ends. If a group has failback enabled, it also
// does so as soon as a node has started or the configuration has changed.
func (r *Examiner) Run(ctx context.Context) error {
	var due time.Time
	var inspected inspectionScope
	return cluster.RunLoop(ctx, nil, func(bool) time.Duration {
		s := r.State()
		scope, failback := inspectionScopeOf(&s)
		pause := recheckInterval / 4
		if failback && !r.Shadow {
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
			r.broadcastBlockers(ctx, list)
		}
		return min(pause, time.Until(due))
	})
}

// FindStartBlockers asks the nodes what they could not start, and tells the planner.
func (r *Examiner) FindStartBlockers(ctx context.Context) []plan.StartBlocker {
	list, _ := r.examineCurrentConfig(ctx, r.State())
	return list
}

// examineCurrentConfig is Again for a given state. settled is false if something is missing, or if a failback may be waiting for a
// node that did not answer.
func (r *Examiner) examineCurrentConfig(ctx context.Context, s state.State) (list []plan.StartBlocker, settled bool) {
	requests := buildExamineRequests(s.Config, state.Config{}, s.Nodes, true)
	for n, q := range requests {
		requests[n] = examineRequest{Resources: q.Resources}
	}
	answers := r.queryNodes(ctx, s, requests)
	list = answers.startBlockers(s.Config)
	r.Post(core.StartBlockers(list))
	if _, failback := inspectionScopeOf(&s); !failback {
		return list, len(list) == 0
	}
	inspection, complete := answers.failbackInspection(&s)
	r.Post(core.Inspected(inspection))
	return list, len(list) == 0 && complete && len(answers.unanswered) == 0
}

// broadcastBlockers passes findings on to whoever may lead next. One that misses them, or is too old to know the call, tries
// the group where it cannot start, and then elsewhere.
func (r *Examiner) broadcastBlockers(ctx context.Context, list []plan.StartBlocker) {
	ctx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	if body, err := json.Marshal(list); err == nil {
		cluster.CallAll(ctx, cluster.OtherNodes(r.State(), r.Self()), r.CallIdempotent, callShareBlockers, body)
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

// startBlockers lists what each node certainly could not start.
func (e examineResults) startBlockers(c state.Config) []plan.StartBlocker {
	var out []plan.StartBlocker
	for _, g := range c.Groups {
		if c.StartDisabledBy(g.Name) != "" {
			continue
		}
		for i, r := range g.Resources {
			for _, f := range e.resourceFindings(&c, g, i) {
				if !f.obstacle.Sure || f.presentElsewhere || f.providedBy != "" {
					continue
				}
				for _, n := range f.nodes {
					out = append(out, plan.StartBlocker{Group: g.Name, Resource: r.ID, Node: n, Why: strings.Replace(f.obstacle.Text, " on this node", "", 1)})
				}
			}
		}
	}
	return out
}
