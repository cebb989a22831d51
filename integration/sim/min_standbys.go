package sim

import (
	"slices"

	"github.com/picket-ha/picket/consensus/state"
)

// notePeakStandbys keeps the checker's account of how many standbys the database has had in the committed state s.
func (w *World) notePeakStandbys(s *state.State) {
	if gc := s.Config.Group(s.GroupOf(dataResource)); gc != nil {
		w.clients.peakStandbys = min(max(w.clients.peakStandbys, len(s.Replica(dataResource).Complete)-1), len(gc.Nodes)-1)
	}
}

// promisedStandbys returns the number of standbys that the manual promises for each write under the configuration of s.
func (w *World) promisedStandbys(s *state.State) int {
	gc := s.Config.Group(s.GroupOf(dataResource))
	if gc == nil || gc.Resource(dataResource) == nil {
		return 0
	}
	r := *gc.Resource(dataResource)
	for _, g := range s.Groups { // An owner that is not managed or is stopping keeps its configuration.
		if i := slices.IndexFunc(g.Held, func(held state.ResourceConfig) bool { return held.ID == dataResource }); i >= 0 {
			r = g.Held[i]
		}
	}
	want := r.MinStandbys
	if !s.Has(state.RuleStandbyByDefault) {
		return want
	}
	if want == 0 && r.Kind() == "postgresql" && !w.opt.Async && len(gc.Nodes) > 2 && len(s.Config.MayCommitAlone) == 0 {
		want = 1
	}
	w.notePeakStandbys(&w.ledger.head)
	return min(want, w.clients.peakStandbys)
}
