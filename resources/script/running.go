package script

import (
	"context"
	"errors"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

func isRunning(ctx context.Context, c state.ResourceConfig, on kind.Node) (bool, error) {
	s, err := fromConfig(c, on)
	if err != nil {
		return false, err
	}
	return s.isRunning(ctx)
}

// isRunning asks the script for its status, whoever has started its service. A script that does harm whatever it is asked is
// not run (call), and one whose status tells nothing is asked for nothing else: what it might do then is not known.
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

// describeProcess is what the status says of a service that runs: most name its process.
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
