package ocf

import (
	"context"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

// isRunning implements [kind.Kind.Running]. It probes the agent as Pacemaker does, so it finds the service
// regardless of who started it. A promotable resource counts as running only if it is promoted.
func isRunning(ctx context.Context, c state.ResourceConfig, on kind.Node) (bool, error) {
	a, err := fromConfig(c, on)
	if err != nil {
		return false, err
	}
	if c.Copies == state.Promoted {
		return a.isPrimary(ctx)
	}
	switch answer, err := a.probe(ctx); answer {
	case process.AnswerRunning:
		return true, nil
	case process.AnswerStopped:
		return false, nil
	default:
		return false, err
	}
}

// isPrimary runs a probe and reports whether the service is promoted on this node.
func (a *Agent) isPrimary(ctx context.Context) (bool, error) {
	out, err := a.invoke(ctx, invocation{action: "monitor", probe: true})
	if err == nil && !isRunningCode(out.Code) && out.Code != codeNotRunning {
		err = a.actionError("monitor", out)
	}
	return err == nil && isPromotedCode(out.Code), err
}
