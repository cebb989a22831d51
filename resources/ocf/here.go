package ocf

import (
	"context"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

// here asks the agent as Pacemaker's probes do, whoever has started its service.
func here(ctx context.Context, c state.ResourceConfig, on kind.Node) (bool, error) {
	a, err := fromConfig(c, on)
	if err != nil {
		return false, err
	}
	if c.Copies == state.Promoted {
		return a.isPrimary(ctx)
	}
	switch says, err := a.ask(ctx); says {
	case process.Runs:
		return true, nil
	case process.Gone:
		return false, nil
	default:
		return false, err
	}
}

// isPrimary asks by a probe whether the service is promoted here.
func (a *Agent) isPrimary(ctx context.Context) (bool, error) {
	out, err := a.call(ctx, call{action: "monitor", probe: true})
	if err == nil && !runs(out.Code) && out.Code != codeNotRunning {
		err = a.failed("monitor", out)
	}
	return err == nil && promoted(out.Code), err
}
