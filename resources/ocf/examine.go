package ocf

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

var _ resources.Examiner = (*Agent)(nil)

// Examine implements [resources.Examiner]. It checks that the agent may be run, that it has its required
// parameters, that it supports promotion if that is configured, and that its secrets are readable. Unless the
// service already runs on this node, Examine also runs the agent's validate-all action.
func (a *Agent) Examine(ctx context.Context) *resources.Obstacle {
	if err := process.CheckProgram(a.path, []string{a.dir}); err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: true}
	}
	m, err := a.Metadata(ctx)
	if ctx.Err() != nil {
		return nil // Reading the metadata takes longer than the examination may.
	}
	if err != nil {
		return &resources.Obstacle{Text: err.Error()}
	}
	if err := m.Check(a.opt.Params); err != nil {
		return &resources.Obstacle{Text: fmt.Sprintf("%s: %v", a.name(), err), Sure: true}
	}
	if a.opt.Copies == state.Promoted && !(m.Has("promote") && m.Has("demote")) {
		return &resources.Obstacle{
			Text: a.name() + " does not support promotion: remove 'promote: true', or set 'clone: true' to run it on every node",
			Sure: true,
		}
	}
	if _, _, err := a.paramEnv(true); err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: true, Absent: errors.Is(err, fs.ErrNotExist)}
	}
	if !a.opt.Supervisor.IsTracked(a.opt.ID) {
		if err := a.runValidateAll(ctx, m); err != nil && ctx.Err() == nil {
			return &resources.Obstacle{Text: err.Error(), Absent: true}
		}
	}
	if d := m.Mismatches(a.opt.Params); d != "" {
		return &resources.Obstacle{
			Text:  fmt.Sprintf("%s: %s; picket passes the configured parameters unchanged", a.name(), d),
			Works: true,
		}
	}
	return nil
}
