package examine

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// localDangers remembers what examinations have found unsafe about the active resources on this node. Each node keeps its
// own findings, so that they outlast a change of the leader.
type localDangers struct {
	mu    sync.Mutex
	found map[ids.Resource]danger
	disks map[ids.Resource]diskTest
}

type danger struct {
	resource state.ResourceConfig
	text     string
}

// recordDanger notes the result of examining x, unless x belongs only to a configuration that is about to be applied.
func (r *Examiner) recordDanger(x state.ResourceConfig, a examineResponse) {
	s := r.State()
	g := s.Config.Group(s.GroupOf(x.ID))
	if !hadResource(g, r.Self(), x) {
		return
	}
	o := a.obstacleInGroup(&s.Config, *g, slices.IndexFunc(g.Resources, func(y state.ResourceConfig) bool { return y.ID == x.ID }))
	text := describeShortDefault(&s.Config, g, x.ID, a.Times[x.ID].Stop)
	if o != nil && o.Unsafe {
		text = o.Text
	}
	r.dangers.mu.Lock()
	defer r.dangers.mu.Unlock()
	if text != "" {
		r.dangers.found[x.ID] = danger{x, text}
	} else {
		delete(r.dangers.found, x.ID)
	}
}

// Conditions reports the active resources that are unsafe on this node, one for each group.
func (r *Examiner) Conditions() (out []plan.Condition) {
	s := r.State()
	r.dangers.mu.Lock()
	defer r.dangers.mu.Unlock()
	for id, d := range r.dangers.found {
		if !hadResource(enabledGroup(s.Config, s.GroupOf(id)), r.Self(), d.resource) {
			delete(r.dangers.found, id)
		}
	}
	maps.DeleteFunc(r.dangers.disks, func(_ ids.Resource, t diskTest) bool { return !r.reliesOnReservation(&s, t.resource) })
	describe := func(id ids.Resource) string { return cmp.Or(r.dangers.found[id].text, r.dangers.disks[id].danger()) }
	for _, g := range s.Config.Groups {
		if i := slices.IndexFunc(g.Resources, func(x state.ResourceConfig) bool { return describe(x.ID) != "" }); i >= 0 {
			id := g.Resources[i].ID
			why := reason.New(reason.ResourceUnsafe, "resource", string(id), "group", string(g.Name), "node", string(r.Self()),
				"why", reason.NameNode(describe(id), ""))
			out = append(out, plan.Condition{Subject: string(r.Self()) + ":" + string(g.Name), Reason: why})
		}
	}
	return out
}
