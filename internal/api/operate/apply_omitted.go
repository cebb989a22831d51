package operate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/display"
)

// refuseOmittedGroups refuses a file that would remove all groups by saying nothing about them. That includes stopped groups,
// which would start when the complete file is applied again. A rollback is exempt, because a stored revision cannot be
// edited. op.Force does not apply, because scripts set it for other reasons.
func refuseOmittedGroups(s *state.State, c config.Cluster, op control.Operation) error {
	isRollback := op.Kind == Rollback || op.Kind == ApplyUnconfirmed && op.Target != 0
	if !c.GroupsOmitted || isRollback || len(s.Config.Groups) == 0 {
		return nil
	}
	var names []string
	for _, g := range s.Config.Groups {
		names = append(names, string(g.Name))
	}
	return control.Refused(string(reason.RefusedConfig),
		fmt.Sprintf("'groups' is missing or has no value in %s, which would stop and remove %s",
			cmp.Or(op.File, "the file"), display.Truncate(strings.Join(names, ", "), 200)),
		"check that the file is complete; only if you mean to remove every group, write 'groups: {}'")
}

// refuseOmittedGroupsForOlderLeader makes that check on the node that has received op, while the leader may run a
// version that lacks it.
func refuseOmittedGroupsForOlderLeader(s state.State, op control.Operation) error {
	if s.Format == state.Format || op.IfUnconfigured || !slices.Contains([]string{Apply, ApplyCheck, ApplyUnconfirmed}, op.Kind) {
		return nil
	}
	c, err := config.ParseClusterUpdate("", []byte(op.Text), storedSources(s)...)
	if err != nil {
		return nil // The leader reports it.
	}
	return refuseOmittedGroups(&s, c, op)
}
