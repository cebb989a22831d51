package script

import (
	"context"
	"fmt"

	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

var _ resources.Examiner = (*Script)(nil)

// Examine looks whether the script may be run, and, unless its service runs here, whether its status says that
// something is missing, or tells nothing.
func (s *Script) Examine(ctx context.Context) *resources.Obstacle {
	if err := process.CheckProgram(s.opt.Path, s.dirs); err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: true}
	}
	if command := s.unconditionalCommand(); command != "" {
		return &resources.Obstacle{Text: s.unconditionalCommandError(command).Error(), Sure: true}
	}
	if s.opt.Supervisor.IsTracked(s.opt.ID) {
		return nil
	}
	st, err := s.runStatusAction(ctx)
	switch {
	case ctx.Err() != nil:
		return nil // its status takes longer than this look may
	case err != nil:
		return &resources.Obstacle{Text: err.Error()}
	case st.unavailable:
		return &resources.Obstacle{Text: s.opt.Path + " reports: " + st.description, Absent: true}
	case !st.running && !st.silent:
		return nil // as it should be; whether it ever says anything else a start shows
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
