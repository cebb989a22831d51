package script

import (
	"context"
	"fmt"

	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

var _ resources.Examiner = (*Script)(nil)

// Examine implements [resources.Examiner]. It checks that the script may be run. Unless the service already
// runs on this node, it also checks whether the status action reports missing software or is inconclusive.
func (s *Script) Examine(ctx context.Context) *resources.Obstacle {
	if err := process.CheckProgram(s.opt.Path, s.dirs); err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: true}
	}
	if command := s.unconditionalHarmfulCommand(); command != "" {
		return &resources.Obstacle{Text: s.unconditionalCommandError(command).Error(), Sure: true}
	}
	if _, _, err := process.ReadArguments(s.opt.Args, s.opt.FileArgs); err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: true}
	}
	if s.opt.Supervisor.IsTracked(s.opt.ID) {
		return nil
	}
	st, err := s.runStatusAction(ctx)
	switch {
	case ctx.Err() != nil:
		return nil // The status action takes longer than the examination may.
	case err != nil:
		return &resources.Obstacle{Text: err.Error()}
	case st.unavailable:
		return &resources.Obstacle{Text: s.opt.Path + " reports: " + st.description, Absent: true}
	case !st.running && !st.silent:
		return nil // The service is stopped, as expected. Only a start shows whether the status ever changes.
	}
	t, meaningful := s.isStatusMeaningful(ctx, st)
	switch {
	case meaningful || ctx.Err() != nil:
		return nil
	case st.running && t.CauseSuffix() != "":
		return &resources.Obstacle{
			Text:   fmt.Sprintf("%s exits with code 0 for every action%s", s.opt.Path, t.CauseSuffix()),
			Absent: true,
		}
	}
	return &resources.Obstacle{
		Text: fmt.Sprintf("the status action of %s is inconclusive (%s), so picket monitors the service's processes instead",
			s.opt.Path, st.description),
		Works: true,
	}
}
