package deadline

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
)

// markerPrefix begins the name of a file that exists while a Timer is armed, because a process cannot log its own SIGKILL.
const markerPrefix = "kill-timer-"

var markerDir atomic.Pointer[string]

// TrackKills makes every [Timer] of this process keep a file in dir while it is armed. It removes the files of an earlier process, and
// reports whether there were any. That process has then almost certainly been killed by its timer.
func TrackKills(dir string) (killed bool) {
	entries, _ := os.ReadDir(dir) // The files serve only for diagnosis.
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), markerPrefix) {
			killed = true
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
	markerDir.Store(&dir)
	return killed
}

// createMarker creates a file for TrackKills if it can, and returns a function that removes it.
func createMarker() (remove func()) {
	if dir := markerDir.Load(); dir != nil {
		if f, err := os.CreateTemp(*dir, markerPrefix); err == nil {
			_ = f.Close()
			return func() { _ = os.Remove(f.Name()) }
		}
	}
	return func() {}
}
