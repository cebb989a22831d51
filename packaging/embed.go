// Package packaging embeds what an installation needs, so that the one binary carries it.
package packaging

import (
	"embed"
	"path"
	"slices"
	"strings"
)

// Program is the path of picket in the units.
const Program = "/usr/bin/picket"

// One pattern for all kinds of units: a pattern that matches no file does not compile.
//
//go:embed picket*.s*
var unitFiles embed.FS

// Units returns picket*.service, picket*.socket and picket*.slice by their names, for picket at the given path. `make
// install` lays out the same texts.
func Units(program string) map[string]string {
	units := map[string]string{}
	entries, _ := unitFiles.ReadDir(".") // what is embedded can be read
	for _, e := range entries {
		if IsUnit(e.Name()) {
			text, _ := unitFiles.ReadFile(e.Name())
			units[e.Name()] = strings.ReplaceAll(string(text), Program, program)
		}
	}
	return units
}

// IsUnit reports whether a file is named as one of the kinds of units that picket has.
func IsUnit(name string) bool {
	return slices.Contains([]string{".service", ".socket", ".slice"}, path.Ext(name))
}

// Unit is picket.service, the systemd unit of the daemon (systemd.service(5)).
//
//go:embed picket.service
var Unit string

// Needrestart keeps needrestart(1) from restarting the daemon: a file of /etc/needrestart/conf.d, in Perl.
//
//go:embed picket.needrestart
var Needrestart string

// Version is that of the source: the next release, with -dev before it is made.
//
//go:embed VERSION
var Version string
