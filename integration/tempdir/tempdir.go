// Package tempdir gives tests a temporary directory whose path is short and needs no quoting.
//
// The path of a Unix socket is limited to 107 bytes, picket refuses program paths that contain spaces, and tests put
// paths into shell scripts. Build systems often set TMPDIR to a directory that is unsuitable for all three.
package tempdir

import (
	"os"
	"regexp"
)

// suitable matches a path without special characters that is short enough to leave space for the subdirectory
// that testing.T.TempDir names after a test, and for a socket in it.
var suitable = regexp.MustCompile(`^/[\w./-]{0,11}$`)

// UseShort makes this process and its children use /tmp if the environment names an unsuitable temporary directory.
// It is called at the start of TestMain.
func UseShort() {
	for _, variable := range []string{"TMPDIR", "GOTMPDIR"} {
		if dir := os.Getenv(variable); dir != "" && !suitable.MatchString(dir) {
			os.Unsetenv(variable)
		}
	}
}
