package systemd

import (
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/resources"
)

// examineContainers returns a warning if a service starts a container outside its own cgroup. Stop cannot see such a
// container, and would report success while it still runs.
func (u *Unit) examineContainers(f unitFamily) *resources.Obstacle {
	if u.opt.Clone {
		return nil // A clone may run on several nodes.
	}
	for _, member := range f.requiredServices() {
		for _, argv := range member.Programs {
			if remedy := outsideContainerRemedy(argv); remedy != "" {
				return &resources.Obstacle{Works: true, Text: u.describeMember(member.ID) + " runs a container outside the unit's " +
					"cgroup, so picket cannot verify that the container has stopped: " + remedy + "; see docs/how-to/containers.md"}
			}
		}
	}
	return nil
}

// outsideContainerRemedy returns advice if the command starts a container in another cgroup, and otherwise "". It does
// not recognize a command inside a shell script.
func outsideContainerRemedy(argv []string) string {
	hasAny := func(words ...string) bool {
		return slices.ContainsFunc(argv, func(arg string) bool { return slices.Contains(words, arg) })
	}
	if !hasAny("run", "start", "up", "play") {
		return ""
	}
	if path.Base(argv[0]) == "env" {
		isCommand := func(arg string) bool { return !strings.HasPrefix(arg, "-") && !strings.Contains(arg, "=") }
		argv = argv[1+slices.IndexFunc(argv[1:], isCommand):]
	}
	switch path.Base(argv[0]) {
	case "podman-compose", "podman-remote", "nerdctl":
		return "start it with 'podman run --cgroups=split'"
	case "docker", "docker-compose":
		return "use Podman, or the agent 'ocf: heartbeat:docker'"
	case "podman":
		if len(argv) > 1 && (argv[1] == "--remote" || argv[1] == "-r") {
			return "start it with 'podman run --cgroups=split', without " + argv[1]
		}
		options := strings.Fields(strings.ReplaceAll(strings.Join(argv, " "), "--cgroups ", "--cgroups="))
		if !slices.Contains(options, "--cgroups=split") && !slices.Contains(options, "--cgroups=disabled") {
			return "start it with 'podman run --cgroups=split'"
		}
	}
	return ""
}
