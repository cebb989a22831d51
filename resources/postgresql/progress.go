package postgresql

import (
	"io/fs"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/resources/meter"
)

// These are the times for which an operation may make no progress. Tests shorten them.
var (
	checkpointStallLimit = copyStallLimit
	// restoreStallLimit applies to restore_backup and to the replay of the archive, which may have to wait for slow storage.
	restoreStallLimit = 30 * time.Minute
)

// stalledStopTimeout limits the stop of a server whose replay has stalled.
const stalledStopTimeout = 2 * time.Minute

// serverProgress returns a progress test for checkpoints and replay. It covers the processes that perform them, and their
// programs, such as restore_command. Clients and replication would keep the other processes busy forever.
func (s *diskState) serverProgress() func() bool {
	disk := *s // The test runs in another goroutine.
	return meter.Working(func() (pids []int, err error) {
		list, err := disk.scanProcesses("/proc")
		if err != nil {
			return nil, err
		}
		for _, p := range list {
			if p.recovers {
				pids = append(pids, p.pid)
			}
		}
		return meter.WithDescendants(pids)
	})
}

// fileProgress returns a progress test that passes if a file in the directories has changed. A restore may be carried out by a
// backup agent whose processes picket does not know.
func fileProgress(dirs ...string) func() bool {
	return meter.Changes(func() (sum int64, known bool) {
		for _, dir := range dirs {
			if dir == "" {
				continue
			}
			_ = filepath.WalkDir(dir+"/", func(_ string, e fs.DirEntry, err error) error { // The slash follows a symbolic link.
				if err == nil {
					if info, err := e.Info(); err == nil {
						sum += info.Size() + info.ModTime().UnixNano()
					}
				}
				return nil
			})
		}
		return sum, true
	})
}
