package daemon

import (
	"github.com/picket-ha/picket/cmd/picket/config"
)

// Launcher is the former name of [RunLauncherIfRequested].
//
// Deprecated: Use [RunLauncherIfRequested] instead.
func Launcher(args []string) (int, bool) { return RunLauncherIfRequested(args) }

// Check is the former name of [CheckCanStart].
//
// Deprecated: Use [CheckCanStart] instead.
func Check(p config.Paths, logKinds int) (string, error) { return CheckCanStart(p, logKinds) }
