package main

import (
	"runtime/debug"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// commitLength is the number of digits of the commit ID in a version. The Makefile uses the same number, so that
// nodes built from one commit report one version, however they were built.
const commitLength = 9

// pseudoVersion matches the version that the go command assigns to a commit without a tag, and captures the commit.
var pseudoVersion = lazyregexp.New(`[-.]\d{14}-([0-9a-f]{12})(\+.*)?$`)

// versionFromBuild returns the version of a binary whose version was not set through the linker. source is the
// version of the source tree, and info, which may be nil, is what the go command recorded in the binary.
//
// A pseudo-version contributes only its commit, because its number derives from the previous tag and not from
// the version under development. A released module is identified by its tag, and has no record of its commit.
func versionFromBuild(source string, info *debug.BuildInfo) string {
	if info == nil {
		return source
	}
	commit, modified := "", false
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			commit = s.Value
		case "vcs.modified":
			modified = s.Value == "true"
		}
	}
	if m := pseudoVersion.FindStringSubmatch(info.Main.Version); m != nil && commit == "" {
		commit = m[1]
	}
	if commit == "" {
		if release, ok := strings.CutPrefix(info.Main.Version, "v"); ok {
			return release
		}
		return source
	}
	version := source + "+g" + commit[:min(len(commit), commitLength)]
	if modified {
		version += ".dirty"
	}
	return version
}
