package operate

import (
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// refuseSecondInstance refuses a configuration that could start a resource that is running outside picket's control. force
// overrides only the operator's own restrictions.
func refuseSecondInstance(s *state.State, next *state.Config, force bool) error {
	if why := s.WhyFormerOwnerOverlaps(next); why != "" {
		return control.Refused(string(reason.RefusedConfig), why, "then apply the file again")
	}
	if why := s.WhyRestrictionEnds(next); why != "" && !force {
		return control.Refused(string(reason.RefusedConfig), why, "do that, leave the resources in their group, or add --force to apply the file anyway")
	}
	return nil
}
