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
)

// callExamined tells a node what the leader has found.
const callExamined = "examined"

// Follow asks the nodes again and again while this one leads, until ctx ends.
func (r *Examiner) Follow(ctx context.Context) error {
	return cluster.When(ctx, nil, func(bool) time.Duration {
		if r.Leader() != r.Self() || r.Shadow || len(r.State().Config.Groups) == 0 {
			return againEvery / 4
		}
		began := time.Now()
		list := r.Again(ctx)
		pause := againEvery
		if len(list) > 0 {
			pause = lacksEvery
		}
		pause = max(pause, againShare*time.Since(began))
		r.tellOthers(ctx, list)
		return pause
	})
}

// Again asks the nodes what they could not start, and tells the planner.
func (r *Examiner) Again(ctx context.Context) []plan.Cannot {
	s := r.State()
	asked := questions(s.Config, state.Config{}, s.Nodes, true)
	for n, q := range asked {
		asked[n] = question{Resources: q.Resources}
	}
	list := r.askAll(ctx, s, asked).cannot(s.Config)
	r.Post(core.Examined(list))
	return list
}

// tellOthers passes findings on to whoever may lead next. One that misses them, or is too old to know the call, tries
// the group where it cannot start, and then elsewhere.
func (r *Examiner) tellOthers(ctx context.Context, list []plan.Cannot) {
	ctx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	if body, err := json.Marshal(list); err == nil {
		cluster.AskAll(ctx, cluster.Others(r.State(), r.Self()), r.CallIdempotent, callExamined, body)
	}
}

func (r *Examiner) told(_ context.Context, c cluster.Call) ([]byte, error) {
	var list core.Examined
	if err := json.Unmarshal(c.Body, &list); err != nil {
		return nil, fmt.Errorf("what was found cannot be read: %w", err)
	}
	r.Post(list)
	return nil, nil
}

// cannot lists what each node certainly could not start.
func (e nodeAnswers) cannot(c state.Config) []plan.Cannot {
	var out []plan.Cannot
	for _, g := range c.Groups {
		if c.StoppedFor(g.Name) != "" {
			continue
		}
		for i, r := range g.Resources {
			for _, f := range e.obstacles(&c, g, i) {
				if !f.o.Sure || f.mild || f.broughtBy != "" {
					continue
				}
				for _, n := range f.nodes {
					out = append(out, plan.Cannot{Group: g.Name, Resource: r.ID, Node: n, Why: strings.Replace(f.o.Text, " on this node", "", 1)})
				}
			}
		}
	}
	return out
}
