package operate

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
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

// Follow asks the nodes again and again while this one leads, until ctx ends.
func (r *Examiner) Follow(ctx context.Context) error {
	return cluster.When(ctx, nil, func(bool) time.Duration {
		s := r.State()
		if r.Leader() != r.Self() || r.Shadow || len(s.Config.Groups) == 0 {
			r.lacks.Store(nil)
			return againEvery / 4
		}
		began := time.Now()
		list := r.again(ctx, s)
		r.lacks.Store(&list)
		pause := againEvery
		if len(list) > 0 {
			pause = lacksEvery
		}
		return max(pause, againShare*time.Since(began))
	})
}

func (r *Examiner) again(ctx context.Context, s state.State) []plan.Cannot {
	asked := questions(s.Config, state.Config{}, s.Nodes, true)
	for n, q := range asked {
		asked[n] = question{Resources: q.Resources}
	}
	return r.askAll(ctx, s, asked).cannot(s.Config)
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

// Lacks lists what groups could not start on a node when it was last asked. A group that runs there by now lacks
// nothing, whatever the check says, and neither does a copy that is ready.
func (r *Examiner) Lacks() []plan.Cannot {
	list := r.lacks.Load()
	if list == nil {
		return nil
	}
	s := r.State()
	return slices.DeleteFunc(slices.Clone(*list), func(c plan.Cannot) bool {
		g, x := s.Group(c.Group), s.Copy(c.Resource, c.Node)
		return g == nil || x != nil && x.Is == state.CopyReady || g.Phase == state.PhaseStarted && g.Owner.Node == c.Node
	})
}

// Conditions returns Lacks as conditions, one for each group and node.
func (r *Examiner) Conditions() []plan.Condition {
	var out []plan.Condition
	type place struct {
		group ids.Group
		node  ids.Node
	}
	told := map[place]bool{}
	for _, c := range r.Lacks() {
		if at := (place{c.Group, c.Node}); !told[at] {
			told[at] = true
			out = append(out, plan.Condition{
				Subject: string(c.Group),
				Reason: reason.New(reason.CannotStartThere,
					"group", string(c.Group),
					"node", string(c.Node),
					"resource", string(c.Resource),
					"why", c.Why,
				),
			})
		}
	}
	return out
}
