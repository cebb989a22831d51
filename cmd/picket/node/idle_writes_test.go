//go:build integration

package node

import (
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/state"
)

// TestNothingIsWrittenWhenIdle: while nothing changes no node writes anything, whatever it renews, hears and checks.
func TestNothingIsWrittenWhenIdle(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	tc.waitForGroup("web")
	tc.waitForVoters(3)
	eventually(t, waitTimeout, "the newest format is in force", func() bool { return tc.waitForSameState().FormatEnabled(state.Format) })
	files := func() map[string]string {
		all := map[string]string{}
		for _, m := range tc.machines {
			err := filepath.WalkDir(m.paths.StateDir, func(path string, d fs.DirEntry, err error) error {
				if err != nil || d.IsDir() {
					return nil // replaced just now, which shows in its directory's next look
				}
				// Before format 4 leases are entries of the log, and every node remembers how far the others have come in it.
				if name := filepath.Base(path); state.Format < 4 && (strings.HasPrefix(name, "raft.db") || strings.Contains(name, "seen.json")) {
					return nil
				}
				if i, err := d.Info(); err == nil {
					all[path] = fmt.Sprint(i.Size(), i.ModTime().UnixNano())
					if d.Name() == config.EventsFile { // its time is set every 10 s, to tell how long a power failure was
						all[path] = fmt.Sprint(i.Size())
					}
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		return all
	}
	// The longest pause between two turns of anything that writes is 5 s.
	before, changed := files(), ""
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(changed)
		}
	})
	since := time.Now()
	eventually(t, waitTimeout, "7 s in which nothing is written", func() bool {
		time.Sleep(100 * time.Millisecond)
		quiet := time.Since(since)
		if now := files(); !maps.Equal(before, now) {
			changed = fmt.Sprintf("before %v\nafter %v", before, now)
			before, since = now, time.Now()
			return false
		}
		return quiet >= 7*time.Second
	})
}
