package systemd

import (
	"context"
	"fmt"
	"strconv"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
)

// isRunning implements [kind.Kind.Running]. It reports whether the unit is active, regardless of who started
// it.
func isRunning(ctx context.Context, c state.ResourceConfig, _ kind.Node) (bool, error) {
	m, err := dial(ctx)
	if err != nil {
		return false, err
	}
	defer m.Close()
	return isUnitActive(ctx, m, c.Systemd.Unit)
}

func isUnitActive(ctx context.Context, m Manager, unit string) (bool, error) {
	p, err := m.State(ctx, unit)
	if err != nil {
		return false, fmt.Errorf("cannot query systemd about %s: %w", unit, err)
	}
	return p.ActiveState == "active" || p.ActiveState == "reloading" || p.ActiveState == "refreshing", nil
}

// describeProcess implements [kind.Kind.Process]. It names the unit's main process, or returns "" if that is
// unknown.
func describeProcess(ctx context.Context, c state.ResourceConfig, _ kind.Node) string {
	m, err := dial(ctx)
	if err != nil {
		return ""
	}
	defer m.Close()
	if _, pid, err := m.Group(ctx, c.Systemd.Unit); err == nil && pid > 0 {
		return "process " + strconv.Itoa(pid)
	}
	return ""
}
