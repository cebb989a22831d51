//go:build integration

package node

import (
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

// TestNothingIsWrittenWhenIdle checks that no node writes to its state directory while nothing changes, despite
// lease renewals, heartbeats and health checks.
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
					return nil // The file was just replaced, which the next scan will show.
				}
				if i, err := d.Info(); err == nil {
					all[path] = fmt.Sprint(i.Size(), i.ModTime().UnixNano())
					// Its modification time is updated every 10 s, to measure the length of a power failure.
					if d.Name() == config.EventsFile {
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
	// The longest period of any task that writes is 5 s.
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
