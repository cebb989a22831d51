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
	// againEvery is how often the nodes are asked whether they still have what the groups need: somebody may
	// remove a package, or a script's mode. Slow checks run less often, so that they take a node at most a
	// hundredth of its time.
	againEvery = time.Minute
	againShare = 100
	// lacksEvery is the same while something is missing, for whoever is repairing it.
	lacksEvery = 10 * time.Second
	// startingEvery applies once after a node has started, because it may not have been online yet.
	startingEvery = 2 * time.Second
)

// callExamined tells a node what the leader has found.
const callExamined = "examined"

// Follow examines the nodes periodically while this node leads, until ctx ends. If a group has failback enabled, it also
// does so as soon as a node has started or the configuration has changed.
func (r *Examiner) Follow(ctx context.Context) error {
	var due time.Time
	var inspected inspectionScope
	return cluster.RunLoop(ctx, nil, func(bool) time.Duration {
		s := r.State()
		scope, failback := scopeOf(&s)
		pause := againEvery / 4
		if failback && !r.Shadow {
			pause = time.Second
		}
		if r.Leader() != r.Self() || r.Shadow || len(s.Config.Groups) == 0 {
			due = time.Time{}
			return pause
		}
		if began := time.Now(); !began.Before(due) || scope != inspected {
			list, settled := r.examineAll(ctx, s)
			interval := againEvery
			if !settled {
				interval = lacksEvery
			}
			if scope != inspected && !settled {
				interval = startingEvery
			}
			due, inspected = time.Now().Add(max(interval, againShare*time.Since(began))), scope
			r.tellOthers(ctx, list)
		}
		return min(pause, time.Until(due))
	})
}

// Again asks the nodes what they could not start, and tells the planner.
func (r *Examiner) Again(ctx context.Context) []plan.StartBlocker {
	list, _ := r.examineAll(ctx, r.State())
	return list
}

// examineAll is Again for a given state. settled is false if something is missing, or if a failback may be waiting for a
// node that did not answer.
func (r *Examiner) examineAll(ctx context.Context, s state.State) (list []plan.StartBlocker, settled bool) {
	asked := questions(s.Config, state.Config{}, s.Nodes, true)
	for n, q := range asked {
		asked[n] = question{Resources: q.Resources}
	}
	answers := r.askAll(ctx, s, asked)
	list = answers.cannot(s.Config)
	r.Post(core.StartBlockers(list))
	if _, failback := scopeOf(&s); !failback {
		return list, len(list) == 0
	}
	inspection, complete := answers.inspection(&s)
	r.Post(core.Inspected(inspection))
	return list, len(list) == 0 && complete && len(answers.silent) == 0
}

// tellOthers passes findings on to whoever may lead next. One that misses them, or is too old to know the call, tries
// the group where it cannot start, and then elsewhere.
func (r *Examiner) tellOthers(ctx context.Context, list []plan.StartBlocker) {
	ctx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	if body, err := json.Marshal(list); err == nil {
		cluster.CallAll(ctx, cluster.OtherNodes(r.State(), r.Self()), r.CallIdempotent, callExamined, body)
	}
}

func (r *Examiner) told(_ context.Context, c cluster.Call) ([]byte, error) {
	var list core.StartBlockers
	if err := json.Unmarshal(c.Body, &list); err != nil {
		return nil, fmt.Errorf("cannot decode the examination results: %w", err)
	}
	r.Post(list)
	return nil, nil
}

// cannot lists what each node certainly could not start.
func (e nodeAnswers) cannot(c state.Config) []plan.StartBlocker {
	var out []plan.StartBlocker
	for _, g := range c.Groups {
		if c.StartDisabledBy(g.Name) != "" {
			continue
		}
		for i, r := range g.Resources {
			for _, f := range e.obstacles(&c, g, i) {
				if !f.o.Sure || f.mild || f.broughtBy != "" {
					continue
				}
				for _, n := range f.nodes {
					out = append(out, plan.StartBlocker{Group: g.Name, Resource: r.ID, Node: n, Why: strings.Replace(f.o.Text, " on this node", "", 1)})
				}
			}
		}
	}
	return out
}
