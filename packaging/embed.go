// Package packaging embeds the files that an installation needs, so that the picket binary is self-contained.
package packaging

import (
	"embed"
	"path"
	"slices"
	"strings"
)

// Program is the path of the picket binary in the embedded systemd units.
const Program = "/usr/bin/picket"

// unitFiles uses one pattern for all kinds of unit, because a pattern that matches no file is a compile error.
//
//go:embed picket*.s*
var unitFiles embed.FS

// Units returns the contents of picket*.service, picket*.socket and picket*.slice, keyed by file name, with
// Program replaced by program. `make install` installs the same units.
func Units(program string) map[string]string {
	units := map[string]string{}
	entries, _ := unitFiles.ReadDir(".") // Reading embedded files cannot fail.
	for _, e := range entries {
		if IsUnit(e.Name()) {
			text, _ := unitFiles.ReadFile(e.Name())
			units[e.Name()] = strings.ReplaceAll(string(text), Program, program)
		}
	}
	return units
}

// IsUnit reports whether name has the extension of one of the kinds of systemd unit that picket ships.
func IsUnit(name string) bool {
	return slices.Contains([]string{".service", ".socket", ".slice"}, path.Ext(name))
}

// Unit is the text of picket.service, the systemd unit of the daemon (see systemd.service(5)).
//
//go:embed picket.service
var Unit string

// Needrestart is a Perl file for /etc/needrestart/conf.d that prevents needrestart(1) from restarting the
// daemon.
//
//go:embed picket.needrestart
var Needrestart string

// Version is the version of the source tree. Between releases, it is the next version with the suffix -dev.
//
//go:embed VERSION
var Version string
