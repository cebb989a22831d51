package script

import (
	"context"
	"errors"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

// isRunning implements [kind.Kind.Running].
func isRunning(ctx context.Context, c state.ResourceConfig, on kind.Node) (bool, error) {
	s, err := fromConfig(c, on)
	if err != nil {
		return false, err
	}
	return s.isRunning(ctx)
}

// isRunning reports whether the status action finds the service running, regardless of who started it. A script
// that runs a harmful command for every action is not run (see invoke). If the status is inconclusive,
// isRunning tries no other action, because the effect is unknown.
func (s *Script) isRunning(ctx context.Context) (bool, error) {
	st, err := s.runStatusAction(ctx)
	switch {
	case err != nil:
		return false, err
	case st.silent:
		return false, errStatusInconclusive
	case !st.running && !st.known:
		return false, errors.New(st.description)
	}
	if !st.running || st.contradicted {
		return false, nil
	}
	return s.opt.Supervisor.CheckStalePIDFile(ctx, s.opt.ID, s.newJob("status", false)) == nil, nil
}

// describeProcess implements [kind.Kind.Process]. It returns what the status action prints for a running
// service, because most scripts name the process there.
func describeProcess(ctx context.Context, c state.ResourceConfig, on kind.Node) string {
	s, err := fromConfig(c, on)
	if err != nil {
		return ""
	}
	st, err := s.runStatusAction(ctx)
	if err != nil || !st.running {
		return ""
	}
	return process.Outcome{Stdout: st.out.Stdout}.Summary()
}
