package config

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// OutdatedGroups compares active with parsed, which is this version's reading of the same text. It returns the groups whose
// resources differ, because a default has changed since the text was applied. Timeouts come from the nodes and do not count.
func OutdatedGroups(active, parsed *state.Config) (out []ids.Group) {
	same := func(a, b state.ResourceConfig) bool {
		isNeedlesslyExempt := slices.Contains(active.MayCommitAlone, a.ID) && !slices.Contains(parsed.MayCommitAlone, a.ID)
		return !isNeedlesslyExempt && state.SameParameters(a, b) && a.Settings() == b.Settings() && a.MinStandbys == b.MinStandbys && a.NetworkLife == b.NetworkLife
	}
	for _, g := range parsed.Groups {
		if old := active.Group(g.Name); old != nil && !slices.EqualFunc(old.Resources, g.Resources, same) {
			out = append(out, g.Name)
		}
	}
	return out
}
