package drbd

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// moduleVersion is what picket knows about one series of the kernel module.
type moduleVersion struct {
	// isV9 selects the settings and commands of DRBD 9. Only the source of 8.4 has been shown to allow "proof: replication".
	isV9 bool
	// warning is set for a series that is not in knownVersions.
	warning string
}

// knownVersions holds the series whose source the rules in DESIGN.md are based on.
var knownVersions = map[string]moduleVersion{"8.4": {}, "9.0": {isV9: true}, "9.1": {isV9: true}, "9.2": {isV9: true}, "9.3": {isV9: true}}

var errNoModule = errors.New("the DRBD kernel module is not loaded on this node: run 'modprobe drbd', " +
	"and add the module to /etc/modules-load.d")

// readModuleVersion returns the version of the loaded kernel module, or errNoModule.
func readModuleVersion() (moduleVersion, error) {
	text, err := os.ReadFile("/proc/drbd")
	if errors.Is(err, os.ErrNotExist) {
		return moduleVersion{}, errNoModule
	}
	return parseModuleVersion(string(text)), err
}

// A DRBD 9 that offers the old netlink interface calls itself 8.4, and appends its real version as "core:" (drbd_proc.c).
var versionPattern = lazyregexp.New(`^.*(?:version|core): (\d+\.\d+)`)

// parseModuleVersion parses /proc/drbd. An unknown series gets the stricter rules, which are those of DRBD 9.
func parseModuleVersion(text string) moduleVersion {
	if m := versionPattern.FindStringSubmatch(text); m != nil {
		if v, ok := knownVersions[m[1]]; ok {
			return v
		}
	}
	line, _, _ := strings.Cut(text, "\n")
	return moduleVersion{isV9: true, warning: fmt.Sprintf("picket does not know this DRBD (%.80q), and treats it like DRBD 9: test a failover, and upgrade picket", line)}
}
