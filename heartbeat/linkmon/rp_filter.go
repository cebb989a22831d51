package linkmon

import (
	"strconv"
	"strings"
)

// RPFilter returns the effective rp_filter setting of the interface with the given primary name: 0 is off, 1 is strict
// and 2 is loose.
func RPFilter(name string) (mode int) {
	for _, scope := range []string{"all", name} {
		n, _ := strconv.Atoi(strings.TrimSpace(readFileOrEmpty("/proc/sys/net/ipv4/conf", scope, "rp_filter")))
		mode = max(mode, n)
	}
	return mode
}
