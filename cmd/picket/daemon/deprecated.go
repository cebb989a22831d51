package daemon

// Launcher is the former name of [RunLauncher].
//
// Deprecated: Use [RunLauncher] instead.
func Launcher(args []string) (int, bool) { return RunLauncher(args) }
