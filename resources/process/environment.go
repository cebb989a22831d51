package process

import (
	"fmt"

	"github.com/picket-ha/picket/consensus/ids"
)

// SearchPath is the value of PATH for the programs of resources.
const SearchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// noLogindSession keeps su(1) and runuser(1) from opening a systemd-logind session, which would move their
// command out of the resource's cgroup. pam_systemd reads the variable before they clear the environment (see
// getenv_harder in its source). An older logind that does not know this class refuses the session, and su
// continues because the module is optional.
const noLogindSession = "XDG_SESSION_CLASS=none"

// Environment returns the base environment of every resource program. Each kind of resource adds its own
// variables to it.
func Environment(node ids.Node, epoch ids.Epoch) []string {
	return []string{"PATH=" + SearchPath, "HOME=/", "SHELL=/bin/sh", "LC_ALL=C", "LANG=C", noLogindSession,
		"PICKET_NODE=" + string(node), fmt.Sprintf("PICKET_EPOCH=%d", epoch)}
}
