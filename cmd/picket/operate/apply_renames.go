package operate

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// checkRenamedGroups examines the groups that next removes although it keeps their resources. An operator's requests belong to a
// group's name, so they end with it. Unless force is set, it refuses to rename a group that is unmanaged or in maintenance mode.
func checkRenamedGroups(s *state.State, next *state.Config, force bool) (warnings []string, err error) {
	for i := range s.Config.Groups {
		old := &s.Config.Groups[i]
		heir := config.SuccessorOf(old, next)
		if heir == "" {
			continue
		}
		g := s.Group(old.Name)
		if (g.Unmanaged || s.IsUnmanaged(g)) && !force {
			mode, end := "is unmanaged", "picket group manage "+string(g.Name)
			if !g.Unmanaged {
				mode, end = "is on a node in maintenance mode", "picket node online "+string(g.Owner.Node)
			}
			return warnings, control.Refused(string(reason.RefusedConfig),
				fmt.Sprintf("group %s %s, but picket would have to restart its resources as group %s", g.Name, mode, heir),
				fmt.Sprintf("keep the group's name, run '%s' first, or add --force to apply the file anyway", end))
		}
		if (g.StoppedBy != "" && g.Stopped || g.Halted != "") && next.StartDisabledBy(heir) == "" {
			warnings = append(warnings, fmt.Sprintf("group %s is stopped, but that does not apply to group %s, which takes over its resources; "+
				"'start: false' keeps a group stopped", g.Name, heir))
		}
		for _, ban := range g.Bans {
			if slices.Contains(next.Group(heir).Nodes, ban.Node) {
				warnings = append(warnings, fmt.Sprintf("group %s is banned from %s, but that does not apply to group %s, which takes over its resources",
					g.Name, ban.Node, heir))
			}
		}
	}
	return warnings, nil
}
