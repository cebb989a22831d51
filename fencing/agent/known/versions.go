package known

import "fmt"

// The newest release of fence-agents whose source Offs describes.
const newestMajor, newestMinor = 4, 17

// EarlyOff identifies the versions of an agent that report "off" while the machine is still running, even after their own command.
type EarlyOff struct {
	// Param is a parameter that appeared together with that behavior. Distributions backport such changes without a new version number.
	Param       string
	Why, Advice string
}

// EarlyOffs lists those versions by agent. picket does not use them.
var EarlyOffs = map[string]EarlyOff{
	"fence_aws": {"identity_method", "of this version reports an instance that is still stopping as off", "use fence_aws_cli from examples/floating-ip"},
}

// DependsOnVersion reports whether picket relies on the source of the agent, and that source is part of fence-agents.
func DependsOnVersion(agent string) bool {
	return !OffSemanticsOf(agent).MayRun && agent != "fence_aws_cli"
}

// UnknownVersion returns a warning if Offs may not describe an agent that prints version for --version, and otherwise "".
func UnknownVersion(version string) string {
	var major, minor int
	what := "does not report its version"
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); err == nil {
		if major < newestMajor || major == newestMajor && minor <= newestMinor {
			return ""
		}
		what = fmt.Sprintf("has version %d.%d", major, minor)
	}
	return fmt.Sprintf("%s, and picket knows what \"off\" means only up to version %d.%d, so a machine that is already off must be confirmed manually",
		what, newestMajor, newestMinor)
}
